package command

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

// AdminPort is how to ask a node's admin port.
type AdminPort struct {
	Addr           string
	TLS            *tls.Config // nil: plaintext
	User, Password string      // "": nobody logs in
}

// AdminRefusal is why a node that runs gives no report: it does not let the client in, or the client does not trust it.
type AdminRefusal struct{ error }

// refusal returns the AdminRefusal that a status of HTTP stands for, nil if it is none.
func (a AdminPort) refusal(status int) error {
	switch {
	case status == http.StatusForbidden:
		return AdminRefusal{errors.New("the admin port requires DESCRIBE on the cluster; grant it with 'chronik-server acl create --allow USER --operation describe --cluster'")}
	case status != http.StatusUnauthorized:
		return nil
	case a.User != "":
		return AdminRefusal{fmt.Errorf("authentication of %q failed on the admin port: unknown user or wrong password", a.User)}
	}
	return AdminRefusal{errors.New("the admin port requires authentication; set the credentials in --command-config, or with -X sasl.username=... and CHRONIK_CLIENT_SASL_PASSWORD")}
}

// Health fetches the report of one endpoint.
func (a AdminPort) Health(ctx context.Context, endpoint string, exclude ...string) (*adminhttp.Report, error) {
	scheme := "http"
	if a.TLS != nil {
		scheme = "https"
	}
	query := url.Values{"format": {"json"}, "exclude": exclude}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+a.Addr+"/"+endpoint+"?"+query.Encode(), nil)
	if err != nil {
		return nil, err
	}
	if a.User != "" {
		req.SetBasicAuth(a.User, a.Password)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: a.TLS}} // no proxy: the node is near
	resp, err := client.Do(req)
	if why := certificateError(a.Addr, err); why != nil {
		return nil, AdminRefusal{why}
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	if err := a.refusal(resp.StatusCode); err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("the server at this address has no /%s; it is an earlier release, or not a Chronik admin port", endpoint)
	}
	var report adminhttp.Report
	if err := json.Unmarshal(body, &report); err != nil || report.Endpoint != endpoint {
		return nil, fmt.Errorf("the server at this address is not a Chronik admin port (HTTP %d)", resp.StatusCode)
	}
	return &report, nil
}

// NewAdminClient gives a command the flags with which it logs in at an admin port.
func NewAdminClient(g *Globals, cmd *cobra.Command) *Client {
	c := &Client{Globals: g}
	c.addLoginFlags(cmd)
	return c
}

// AdminPort returns how to ask the admin port at an address. Without login nothing secret is sent, and a node is believed that it is well: so any certificate will do, for
// that of a node seldom names localhost. With a login it must be for the host of the address, or for one of the node's other hosts.
func (c *Client) AdminPort(cmd *cobra.Command, addr string, otherHosts func() []string, secure, login bool) (AdminPort, error) {
	a := AdminPort{Addr: addr}
	if secure {
		a.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	if !login {
		return a, nil
	}
	c.cmd = cmd
	p, err := c.properties()
	if err != nil {
		return a, err
	}
	user, password, err := p.Account()
	if err != nil {
		return a, err
	}
	if user == "" {
		if secure && p.ShowsCertificate() {
			var own *tls.Config
			if own, err = p.TLS(); err == nil {
				a.TLS.Certificates = own.Certificates
			}
		}
		return a, err
	}
	if a.User, a.Password = user, password; password == "" {
		if a.Password, err = c.askLogin(user); err != nil {
			return a, err
		}
	}
	if !secure {
		return a, nil
	}
	if a.TLS, err = p.TLS(); err == nil && !a.TLS.InsecureSkipVerify {
		host, _, _ := net.SplitHostPort(addr)
		a.TLS = certs.ForHost(a.TLS, host, otherHosts()...)
	}
	return a, err
}

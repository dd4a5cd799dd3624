package s3

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
)

const (
	googleTokenPath = "/computeMetadata/v1/instance/service-accounts/default/token"
	maxGoogleToken  = 64 << 10
)

// googleIdentity returns the source of the OAuth tokens of a GKE workload identity or a VM's service account.
// The credentials are anonymous to the client, so it signs nothing, and bearer adds the token.
func googleIdentity(metadataURL string) source {
	return source{"the Google metadata server", func(cc *credentials.CredContext) (credentials.Value, error) {
		token, lifetime, err := requestGoogleToken(cc.Client, metadataURL+googleTokenPath)
		return credentials.Value{SessionToken: token, Expiration: time.Now().Add(lifetime), SignerType: credentials.SignatureAnonymous}, err
	}}
}

func requestGoogleToken(client *http.Client, address string) (token string, lifetime time.Duration, err error) {
	request, err := http.NewRequest(http.MethodGet, address, nil)
	if err != nil {
		return "", 0, err
	}
	request.Header.Set(httpstore.GoogleMetadataHeader, "Google")
	response, err := client.Do(request)
	if err != nil {
		return "", 0, err
	}
	defer response.Body.Close()
	if httpstore.IsTransient(response.StatusCode) {
		return "", 0, fmt.Errorf("it responded with %s", response.Status)
	}
	if response.StatusCode != http.StatusOK {
		return "", 0, fmt.Errorf("it responded with %s, so the workload may have no service account", response.Status)
	}
	var issued struct {
		Token   string `json:"access_token"`
		Seconds int32  `json:"expires_in"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxGoogleToken)).Decode(&issued)
	if err != nil || issued.Token == "" || issued.Seconds <= 0 {
		return "", 0, errors.New("its response contains no valid access token")
	}
	return issued.Token, time.Duration(issued.Seconds) * time.Second, nil
}

// bearer is a transport that authenticates requests with the token of googleIdentity.
type bearer struct {
	next     http.RoundTripper
	identity *identity
}

// RoundTrip implements http.RoundTripper.
func (t bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.identity.current.Load().SessionToken)
	return t.next.RoundTrip(r)
}

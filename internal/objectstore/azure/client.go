package azure

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const (
	tokenTimeout = 10 * time.Second
	tokenRetries = 4
	tokenPause   = 100 * time.Millisecond // before the first retry
)

// newClient returns the client of a container, and names the source of its credentials.
func newClient(name string, o objectstore.Options, transport http.RoundTripper) (*container.Client, string, error) {
	endpoint, err := objectstore.ParseEndpoint(cmp.Or(o.Endpoint, "https://"+o.Account+".blob.core.windows.net"))
	if err != nil {
		return nil, "", err
	}
	address := endpoint.JoinPath(name).String()
	options := &container.ClientOptions{ClientOptions: azcore.ClientOptions{
		Transport: &http.Client{
			Transport:     transport,
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
		Retry:     policy.RetryOptions{MaxRetries: -1},
		Telemetry: policy.TelemetryOptions{Disabled: true},
	}}
	switch {
	case o.SecretKey != "":
		key, err := container.NewSharedKeyCredential(o.Account, o.SecretKey)
		if err != nil {
			return nil, "", err
		}
		client, err := container.NewClientWithSharedKeyCredential(address, key, options)
		return client, "remote.storage.azure.account and remote.storage.secret.key", err
	case o.Token != "":
		query, _ := url.ParseQuery(strings.TrimPrefix(o.Token, "?")) // the store rejects an incomplete signature
		client, err := container.NewClientWithNoCredential(address+"?"+query.Encode(), options)
		return client, "remote.storage.token", err
	}
	id := selectIdentity(options.ClientOptions)
	client, err := container.NewClient(address, id, options)
	return client, id.name, err
}

// identity is a Microsoft Entra identity. If the environment is incomplete, requests fail instead of the node's start.
type identity struct {
	name       string
	credential azcore.TokenCredential
	err        error
}

// selectIdentity returns the first identity that is configured. Unlike DefaultAzureCredential, it neither tries the
// next identity when one is incomplete, nor runs developer tools.
func selectIdentity(options azcore.ClientOptions) (id identity) {
	// The errors of an identity do not show whether they are transient, so the SDK retries these requests itself.
	options.Retry = policy.RetryOptions{MaxRetries: tokenRetries, RetryDelay: tokenPause}
	// Instance discovery would contact the public cloud to validate the authority that the operator has configured.
	switch {
	case os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "":
		id.name = "the workload identity (AZURE_FEDERATED_TOKEN_FILE)"
		id.credential, id.err = azidentity.NewWorkloadIdentityCredential(
			&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	case os.Getenv("AZURE_CLIENT_SECRET") != "" || os.Getenv("AZURE_CLIENT_CERTIFICATE_PATH") != "":
		id.name = "the service principal (AZURE_CLIENT_ID)"
		id.credential, id.err = azidentity.NewEnvironmentCredential(
			&azidentity.EnvironmentCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	default:
		managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
		if client := os.Getenv("AZURE_CLIENT_ID"); client != "" {
			managed.ID = azidentity.ClientID(client)
		}
		id.name = "the managed identity"
		id.credential, id.err = azidentity.NewManagedIdentityCredential(managed)
	}
	return id
}

// GetToken implements azcore.TokenCredential.
func (id identity) GetToken(ctx context.Context, options policy.TokenRequestOptions) (token azcore.AccessToken, err error) {
	if err = id.err; err == nil {
		// The SDK makes all other requests wait for this call, whatever their deadlines.
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		token, err = id.credential.GetToken(ctx, options)
	}
	if err != nil {
		reason := objectstore.Redact(strings.ReplaceAll(err.Error(), "----", ""), os.Getenv("AZURE_CLIENT_SECRET"))
		return token, fmt.Errorf("cannot get credentials from %s: %s", id.name, reason)
	}
	return token, nil
}

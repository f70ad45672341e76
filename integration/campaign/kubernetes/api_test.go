//go:build kubernetes

package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// api calls the API server for objects in the namespace "default". kubectl would be too slow for a kubelet's loop.
type api struct {
	client *http.Client
	url    string
}

func newAPI(t *testing.T, admin *node) api {
	var config struct {
		Users [1]struct {
			User struct {
				Cert []byte `json:"client-certificate-data"`
				Key  []byte `json:"client-key-data"`
			}
		}
	}
	must(t, yaml.Unmarshal(admin.read(t, "/etc/kubernetes/super-admin.conf"), &config))
	pair, err := tls.X509KeyPair(config.Users[0].User.Cert, config.Users[0].User.Key)
	must(t, err)
	settings := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	settings.RootCAs.AppendCertsFromPEM(admin.read(t, pki+"ca.crt"))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: settings, ForceAttemptHTTP2: true}}
	t.Cleanup(client.CloseIdleConnections)
	return api{client, "https://" + admin.ip + ":6443/api/v1/namespaces/default/"}
}

func (a api) call(ctx context.Context, method, path, body string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, a.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if request.Header.Set("Content-Type", "application/json"); method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}
	response, err := a.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s", method, path, data)
	}
	return data, err
}

// stored is a Secret, or the metadata of another object.
type stored struct {
	Metadata struct{ Name, UID, DeletionTimestamp string }
	Data     map[string][]byte
}

func get[T stored | podList](ctx context.Context, a api, path string) (object T, err error) {
	data, err := a.call(ctx, http.MethodGet, path, "")
	if err == nil {
		err = json.Unmarshal(data, &object)
	}
	return object, err
}

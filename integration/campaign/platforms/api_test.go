//go:build kubernetes

package platforms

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
	"time"

	"sigs.k8s.io/yaml"
)

// apiClient calls the API server as its super-admin, whom priority and fairness exempts: only troupe stands between
// the flood and the leases. kubectl would spend more time starting than writing.
type apiClient struct {
	url  string
	http *http.Client
}

func (n *node) apiClient(t *testing.T) *apiClient {
	var config struct {
		Users [1]struct {
			User struct {
				Cert []byte `json:"client-certificate-data"`
				Key  []byte `json:"client-key-data"`
			}
		}
	}
	must(t, yaml.Unmarshal(n.read(t, "/etc/kubernetes/super-admin.conf"), &config))
	pair, err := tls.X509KeyPair(config.Users[0].User.Cert, config.Users[0].User.Key)
	must(t, err)
	settings := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	settings.RootCAs.AppendCertsFromPEM(n.read(t, pki+"ca.crt"))
	transport := &http.Transport{TLSClientConfig: settings, MaxIdleConnsPerHost: floodWriters}
	t.Cleanup(transport.CloseIdleConnections)
	return &apiClient{url: "https://" + n.ip + ":6443", http: &http.Client{Transport: transport}}
}

// call sends an object, and returns the metadata that it was stored with.
func (c *apiClient) call(timeout time.Duration, method, path, body string) (metadata, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return metadata{}, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Accept", "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json")
	response, err := c.http.Do(request)
	if err != nil {
		return metadata{}, err
	}
	defer response.Body.Close()
	reply, err := io.ReadAll(response.Body)
	if err != nil {
		return metadata{}, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		return metadata{}, fmt.Errorf("%s: %.500s", response.Status, reply)
	}
	var stored object
	err = json.Unmarshal(reply, &stored)
	return stored.Metadata, err
}

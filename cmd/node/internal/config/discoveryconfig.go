package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/proto/urltext"
)

// DiscoveryConfig tells a member without a WAL where to look up its initial cluster. Set SRVDomain or Endpoints
// instead of Config.InitialCluster. The zero value disables discovery.
type DiscoveryConfig struct {
	// SRVDomain is the DNS domain whose SRV records list the members. SRVName is a suffix of the service name.
	SRVDomain, SRVName string

	// Endpoints are the client endpoints of a v3 discovery service. All fields below configure the use of that service.
	Endpoints []string
	// Token names the cluster in the service, and replaces Config.InitialClusterToken.
	Token string
	// DialTimeout and RequestTimeout limit one connection attempt and one request; 0 means the default.
	DialTimeout, RequestTimeout time.Duration
	// KeepaliveTime is the interval between pings, or 0 for no pings. KeepaliveTimeout limits the wait for the response to
	// a ping.
	KeepaliveTime, KeepaliveTimeout time.Duration
	// MaxSendBytes and MaxReceiveBytes limit one message; 0 means the client's default.
	MaxSendBytes, MaxReceiveBytes int
	// InsecureTransport uses plaintext for endpoints without a scheme, unless another TLS field is set.
	InsecureTransport bool
	// InsecureSkipVerify accepts every server certificate.
	InsecureSkipVerify bool
	// CertFile and KeyFile identify this member. CAFile and ServerName verify the service.
	CertFile, KeyFile, CAFile, ServerName string
	// User is "name", or "name:password" if Password is empty. AuthToken is an alternative to both.
	User, Password, AuthToken string
}

func defaultDiscovery() DiscoveryConfig {
	return DiscoveryConfig{
		DialTimeout: 2 * time.Second, RequestTimeout: 5 * time.Second,
		KeepaliveTime: 2 * time.Second, KeepaliveTimeout: 6 * time.Second,
		InsecureTransport: true,
	}
}

// Enabled reports whether discovery is configured.
func Enabled(d *DiscoveryConfig) bool { return d.SRVDomain != "" || len(d.Endpoints) > 0 }

func (d *DiscoveryConfig) credentials() (user, password string) {
	if d.Password != "" {
		return d.User, d.Password
	}
	user, password, _ = strings.Cut(d.User, ":")
	return user, password
}

func (c *Config) validateDiscovery() error {
	d := &c.Discovery
	static, v3 := c.InitialCluster != "" && !c.hostIsDefault(), len(d.Endpoints) > 0
	switch {
	case static && Enabled(d), v3 && d.SRVDomain != "":
		return errors.New(`multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", ` +
			`"discovery-endpoints" or "discovery-srv"`)
	case v3 != (d.Token != ""):
		return errors.New("both --discovery-token and --discovery-endpoints must be set")
	case slices.ContainsFunc(d.Endpoints, func(e string) bool { return strings.TrimSpace(e) == "" }):
		return errors.New("--discovery-endpoints must not contain empty endpoints")
	}
	return nil
}

// ClientSpec returns the settings of the etcd client that connects to the discovery service. It returns an error for
// settings with which no connection attempt could succeed.
func ClientSpec(d *DiscoveryConfig) (clientv3.ConfigSpec, error) {
	user, password := d.credentials()
	switch {
	case (user == "") != (password == ""):
		return clientv3.ConfigSpec{}, errors.New("both --discovery-user and --discovery-password must be set")
	case user != "" && d.AuthToken != "":
		return clientv3.ConfigSpec{}, errors.New("discovery-config has both a user and an auth token: keep one")
	case d.MaxReceiveBytes > 0 && d.MaxSendBytes > d.MaxReceiveBytes:
		return clientv3.ConfigSpec{}, fmt.Errorf("discovery-config: max-request-bytes (%d) exceeds max-recv-bytes (%d)",
			d.MaxSendBytes, d.MaxReceiveBytes)
	}
	return clientv3.ConfigSpec{
		Endpoints:          urltext.PlainAll(d.Endpoints),
		DialTimeout:        cmp.Or(d.DialTimeout, defaultDiscovery().DialTimeout),
		RequestTimeout:     cmp.Or(d.RequestTimeout, defaultDiscovery().RequestTimeout),
		KeepAliveTime:      d.KeepaliveTime,
		KeepAliveTimeout:   d.KeepaliveTimeout,
		MaxCallSendMsgSize: d.MaxSendBytes,
		MaxCallRecvMsgSize: d.MaxReceiveBytes,
		Secure: &clientv3.SecureConfig{
			Cert: d.CertFile, Key: d.KeyFile, Cacert: d.CAFile, ServerName: d.ServerName,
			InsecureTransport: d.InsecureTransport, InsecureSkipVerify: d.InsecureSkipVerify,
		},
		Auth: &clientv3.AuthConfig{Username: user, Password: password, Token: d.AuthToken},
	}, nil
}

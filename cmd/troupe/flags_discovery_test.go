package main

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"troupe/cmd/node"
)

func TestDiscovery_FlagsAndFileReachTheConfig(t *testing.T) {
	want := node.DiscoveryConfig{
		Endpoints: []string{"a:1", "b:2"}, Token: "t", DialTimeout: time.Second, RequestTimeout: 3 * time.Second,
		KeepaliveTime: 4 * time.Second, KeepaliveTimeout: 7 * time.Second, InsecureSkipVerify: true,
		CertFile: "c", KeyFile: "k", CAFile: "ca", User: "u", Password: "p",
	}
	check := func(o *options, err error) {
		t.Helper()
		if err != nil || !reflect.DeepEqual(o.node.Discovery, want) || o.node.InitialCluster != "" {
			t.Errorf("got %+v, initial cluster %q, error %v", o.node.Discovery, o.node.InitialCluster, err)
		}
	}
	check(parse(strings.Fields(`--name=m --discovery-endpoints=a:1,b:2 --discovery-token=t --discovery-dial-timeout=1s
		--discovery-request-timeout=3s --discovery-keepalive-time=4s --discovery-keepalive-timeout=7s
		--discovery-insecure-transport=false --discovery-insecure-skip-tls-verify --discovery-cert=c --discovery-key=k
		--discovery-cacert=ca --discovery-user=u --discovery-password=p`), nil))
	want.ServerName, want.AuthToken, want.MaxSendBytes, want.MaxReceiveBytes = "s", "jwt", 1000, 2000
	check(fromFile(t, `
discovery-config:
  token: t
  client:
    endpoints: ["a:1", "b:2"]
    dial-timeout: 1000000000
    request-timeout: 3s
    keepalive-time: 4s
    keepalive-timeout: 7s
    max-request-bytes: 1000
    max-recv-bytes: 2000
    secure: {cert: c, key: k, cacert: ca, server-name: s, insecure-transport: false, insecure-skip-tls-verify: true}
    auth: {username: u, password: p, token: jwt}
`, nil, nil))
	want = node.Default().Discovery
	want.SRVDomain, want.SRVName = "example.test", "blue"
	check(parse([]string{"--discovery-srv=example.test", "--discovery-srv-name=blue", "--discovery-endpoints="}, nil))
	check(fromFile(t, "{name: m, discovery-srv: example.test, discovery-srv-name: blue}", nil, nil))
}

func TestDiscovery_ConflictingFlagsAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--discovery-srv=d --initial-cluster=default=http://a:1":          "multiple discovery or bootstrap flags",
		"--discovery-srv=d --discovery-endpoints=a:1 --discovery-token=t": "multiple discovery or bootstrap flags",
		"--discovery-token=t": "both --discovery-token and --discovery-endpoints",
	} {
		if _, err := parse(strings.Fields(args), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestDiscovery_MessagesHideThePassword(t *testing.T) {
	const secret = "7654321x"
	check := func(o *options, err error) {
		t.Helper()
		if said := fmt.Sprint(err, o.warnings, o.notes); strings.Contains(said, secret) ||
			!strings.Contains(said, "[redacted]") {
			t.Errorf("the password is not redacted: %s", said)
		}
	}
	check(parse([]string{"--discovery-password", secret, "--discovery-user=u:" + secret}, nil))
	check(parse(nil, []string{"ETCD_DISCOVERY_PASSWORD=" + secret, "TROUPE_DISCOVERY_USER=u:" + secret}))
	check(parse(nil, []string{"ETCD_DISCOVERY_PASWORD=" + secret}))
	check(parse([]string{"--discovery-password=x"}, []string{"ETCD_DISCOVERY_PASSWORD=" + secret}))
	for _, text := range []string{
		"discovery-config: {client: {auth: {password: %s}}}",
		"discovery-config: {client: {auth: {token: %s}}}",
		"discovery-config: {client: {auth: {password: [%s]}}}",
		"discovery-config: {client: {auth: {pw: %s}}}",
		"discovery-config: {client: {auth: %s}}",
		"discovery-config: {auth: {password: %s}}",
		"discovery-confg: {client: {auth: {password: %s}}}",
	} {
		check(fromFile(t, fmt.Sprintf(text, secret), nil, nil))
	}
}

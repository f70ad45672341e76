package main

import (
	"flag"
	"regexp"
	"strings"
)

func discoveryFlags(fs *flag.FlagSet, o *options) {
	d := &o.node.Discovery
	fs.StringVar(&d.SRVDomain, "discovery-srv", d.SRVDomain, "DNS domain whose SRV records list the initial cluster.")
	fs.StringVar(&d.SRVName, "discovery-srv-name", d.SRVName, "Suffix of the SRV service name: _etcd-server-SUFFIX._tcp.")
	fs.Var(endpointsValue{wordsValue{&d.Endpoints}}, "discovery-endpoints",
		"Client endpoints of the cluster that acts as the discovery service, comma-separated.")
	fs.StringVar(&d.Token, "discovery-token", d.Token,
		"Name of the new cluster in the discovery service; replaces --initial-cluster-token.")
	fs.DurationVar(&d.DialTimeout, "discovery-dial-timeout", d.DialTimeout, "Timeout of connecting to the service.")
	fs.DurationVar(&d.RequestTimeout, "discovery-request-timeout", d.RequestTimeout, "Timeout of one request.")
	fs.DurationVar(&d.KeepaliveTime, "discovery-keepalive-time", d.KeepaliveTime, "Interval of pings to the service.")
	fs.DurationVar(&d.KeepaliveTimeout, "discovery-keepalive-timeout", d.KeepaliveTimeout,
		"Time after which an unanswered ping closes the connection.")
	fs.BoolVar(&d.InsecureTransport, "discovery-insecure-transport", d.InsecureTransport,
		"Use plaintext for endpoints without a scheme, unless another TLS flag for discovery is set.")
	fs.BoolVar(&d.InsecureSkipVerify, "discovery-insecure-skip-tls-verify", d.InsecureSkipVerify,
		"Accept every certificate from the service. For tests only.")
	fs.StringVar(&d.CertFile, "discovery-cert", d.CertFile, "Path to the client certificate for the service.")
	fs.StringVar(&d.KeyFile, "discovery-key", d.KeyFile, "Path to the private key of --discovery-cert.")
	fs.StringVar(&d.CAFile, "discovery-cacert", d.CAFile, "Path to the CA certificates that verify the service.")
	fs.StringVar(&d.User, "discovery-user", d.User, "User in the discovery service: name or name:password.")
	fs.StringVar(&d.Password, "discovery-password", d.Password, "Password of --discovery-user.")
}

// discoveryFileKeys declares the settings that etcd has in its configuration file and not as flags.
func discoveryFileKeys(fs *flag.FlagSet, o *options) {
	d := &o.node.Discovery
	fs.StringVar(&d.ServerName, "discovery-server-name", "", "")
	fs.StringVar(&d.AuthToken, "discovery-auth-token", "", "")
	fs.IntVar(&d.MaxSendBytes, "discovery-max-request-bytes", 0, "")
	fs.IntVar(&d.MaxReceiveBytes, "discovery-max-recv-bytes", 0, "")
}

// endpointsValue is a comma-separated list that may be empty.
type endpointsValue struct{ wordsValue }

func (v endpointsValue) Set(s string) error {
	if s == "" {
		*v.words = nil
		return nil
	}
	return v.wordsValue.Set(s)
}

// plainLocation matches a directory or a bucket without credentials or a query.
var plainLocation = regexp.MustCompile(`^(file://|s3://)?[^:@?#=]*$`)

// redact returns the value of a flag, variable or file key for use in a message. It returns a placeholder instead if
// the value may contain a secret. It matches parts of the name, so that it also covers most misspelled names.
func redact(name, value string) string {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-")
	plain := plainLocation.MatchString(value) && !strings.Contains(value, "AGE-SECRET-KEY")
	if strings.HasSuffix(name, "backup-url") && !plain || strings.HasSuffix(name, "backup-encrypt-to") ||
		strings.HasSuffix(name, "identity-file") {
		return "[redacted]" // an operator may have put a secret into any of these by mistake
	}
	for _, part := range []string{"pas", "user", "discovery-auth", sectionDiscovery} {
		if strings.Contains(name, part) {
			return "[redacted]"
		}
	}
	return value
}

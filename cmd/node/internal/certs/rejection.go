package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
)

// rule is the reason for a failed handshake. It appears in logs and metrics.
type rule string

const (
	ruleRequired        rule = "certificate-required"
	ruleTrustedCA       rule = "trusted-ca"
	ruleValidity        rule = "validity"
	ruleKeyUsage        rule = "key-usage"
	ruleHostname        rule = "hostname"
	ruleAllowedCN       rule = "allowed-cn"
	ruleAllowedHostname rule = "allowed-hostname"
	ruleCRL             rule = "crl"
	ruleClientSAN       rule = "client-san"
	ruleRemote          rule = "refused-by-remote"
	ruleNotTLS          rule = "not-tls"
	ruleTimeout         rule = "timeout"
	ruleOverload        rule = "overload"
	ruleProtocol        rule = "protocol"
	// ruleClosed means that the connection simply ended during the handshake, as the connections of TCP health checks do.
	ruleClosed rule = "closed"
)

// rejection is the error of a failed handshake.
type rejection struct {
	rule        rule
	certificate *x509.Certificate // the other end's certificate, or nil if no certificate caused the failure
	cause       error
}

func (r *rejection) Unwrap() error { return r.cause }

func (r *rejection) Error() string {
	if r.certificate == nil {
		return fmt.Sprintf("TLS handshake failed (%s): %v", r.rule, r.cause)
	}
	return fmt.Sprintf("rejected certificate %q with serial %s (%s): %v", clip(r.certificate.Subject.String()),
		serial(r.certificate), r.rule, r.cause)
}

func classify(err error) *rejection {
	var (
		own        *rejection
		unverified *tls.CertificateVerificationError
		operation  *net.OpError
	)
	r := &rejection{rule: ruleProtocol, cause: err}
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &unverified) && len(unverified.UnverifiedCertificates) > 0:
		r.rule, r.certificate = chainRule(err), unverified.UnverifiedCertificates[0]
	case errors.Is(err, errOverload):
		r.rule = ruleOverload
	case errors.Is(err, errTimeout), errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		r.rule = ruleTimeout
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE),
		errors.Is(err, net.ErrClosed), errors.Is(err, context.Canceled):
		r.rule = ruleClosed
	case errors.As(err, &tls.RecordHeaderError{}):
		r.rule = ruleNotTLS
	case errors.As(err, &operation) && operation.Op == "remote error":
		r.rule = ruleRemote
	case strings.Contains(err.Error(), "didn't provide a certificate"): // crypto/tls has no type for it
		r.rule = ruleRequired
	}
	return r
}

func chainRule(err error) rule {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case isInvalid && invalid.Reason == x509.Expired:
		return ruleValidity
	case isInvalid && invalid.Reason == x509.IncompatibleUsage:
		return ruleKeyUsage
	case errors.As(err, &x509.HostnameError{}):
		return ruleHostname
	}
	return ruleTrustedCA
}

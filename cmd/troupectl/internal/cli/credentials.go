package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/term"

	"troupe/cmd/internal/pemfile"
)

var errNoPassword = errors.New("--user needs a password; set ETCDCTL_PASSWORD, or type it at the prompt in a terminal")

func (e *Env) wantsTLS() bool {
	return e.caFile+e.certFile+e.keyFile != "" || e.skipVerify || !e.insecureTransport
}

// TLSFiles returns the paths of --cacert, --cert and --key.
func (e *Env) TLSFiles() (ca, cert, key string) { return e.caFile, e.certFile, e.keyFile }

func (e *Env) loadTLS() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: e.skipVerify}
	if !e.insecureDiscovery {
		config.ServerName = e.srvDomain // host names from SRV records cannot be trusted, so verify the domain
	}
	if e.caFile != "" {
		bundle, err := pemfile.ReadBundle(e.caFile)
		if err != nil {
			return nil, fmt.Errorf("--cacert %s: %w", e.caFile, err)
		}
		e.warnOfSkipped("--cacert", e.caFile, bundle)
		config.RootCAs = bundle.Pool()
	}
	if (e.certFile == "") != (e.keyFile == "") {
		return nil, errors.New("--cert and --key must be given together")
	}
	if e.certFile != "" {
		pair := &keyPair{warnings: e.Err, chain: pemSource{path: e.certFile}, key: pemSource{path: e.keyFile}}
		chain, err := pair.load()
		if err != nil {
			return nil, fmt.Errorf("--cert %s with --key %s: %w", e.certFile, e.keyFile, err)
		}
		e.warnOfSkipped("--cert", e.certFile, chain)
		config.Certificates = []tls.Certificate{*pair.lastGood}
		config.GetClientCertificate = pair.current
	}
	return config, nil
}

// TLSAddress returns an endpoint's HOST:PORT. ok reports whether the endpoint is reached with TLS over TCP. The
// endpoint need not have a scheme.
func (e *Env) TLSAddress(endpoint string) (address string, ok bool) {
	t, err := e.parseEndpoint(endpoint)
	return t.address, err == nil && t.secure && t.network == "tcp"
}

func (e *Env) warnOfSkipped(flag, path string, c pemfile.Certificates) {
	if c.Skipped != nil {
		fmt.Fprintf(e.Err, "Warning: %s %s: %v\n", flag, path, c.Skipped)
	}
}

// parseCredentials splits a --user of the form name:password. If the password is given separately, and both values come
// from flags or both from variables, the user is not split, so that a name may contain a colon.
func (e *Env) parseCredentials() error {
	if e.user != "" && e.token != "" {
		return errors.New("use either --user or --auth-jwt-token, not both")
	}
	name, password, joined := strings.Cut(e.user, ":")
	if joined && (e.password == "" || e.flags.Changed("user") != e.flags.Changed("password")) {
		e.user = name
		if !e.flags.Changed("password") {
			e.password = password
		}
	}
	if e.user == "" && (joined || e.flags.Changed("password")) {
		return errors.New("a password needs a user name; use --user NAME")
	}
	return nil
}

// AskPassword prompts for the password, at most once, if --user is set without one. The methods that connect call
// AskPassword themselves. A command that takes over the terminal must call it before doing so.
func (e *Env) AskPassword(ctx context.Context) error {
	e.prompt.Do(func() {
		if e.user == "" || e.password != "" {
			return
		}
		if !e.completing {
			e.password, e.promptErr = ReadPassword(ctx, "Password: ")
		}
		if e.password == "" && e.promptErr == nil {
			e.promptErr = errNoPassword
		}
	})
	return e.promptErr
}

// TakeCredentials returns the user and the password, and removes them from e, so that e's later connections do not log
// in. It must be called before any other method.
func (e *Env) TakeCredentials(ctx context.Context) (user, password string, err error) {
	err = e.AskPassword(ctx)
	user, password, e.user, e.password = e.user, e.password, "", ""
	return user, password, err
}

// ReadPassword prompts for a password without echo. It uses the controlling terminal, because standard input and output
// may carry data.
func ReadPassword(ctx context.Context, prompt string) (string, error) {
	tty, err := os.OpenFile("/dev/tty", os.O_RDWR, 0)
	if err != nil {
		return "", errNoPassword
	}
	defer tty.Close()
	fd := int(tty.Fd())
	before, err := term.MakeRaw(fd) // echo is off before the prompt appears
	if err != nil {
		return "", errNoPassword
	}
	defer func() { _ = term.Restore(fd, before) }()
	fmt.Fprint(tty, prompt)
	password, err := Interruptible(ctx, func() (string, error) { return readTyped(tty) })
	fmt.Fprint(tty, "\r\n")
	if err != nil { // Ctrl-C, Ctrl-D or a signal
		return "", errInterrupted
	}
	return password, nil
}

// Interruptible runs a read that cannot be canceled, and abandons it when ctx ends.
func Interruptible(ctx context.Context, read func() (string, error)) (string, error) {
	var text string
	done := make(chan error, 1)
	go func() {
		var err error
		text, err = read()
		done <- err
	}()
	select {
	case err := <-done:
		return text, err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

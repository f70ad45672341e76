// Package cli holds what troupectl's commands share: global flags, connections, output and error messages.
package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const defaultEndpoint = "127.0.0.1:2379"

// Env is the environment of a command. Its methods are safe for concurrent use.
type Env struct {
	Out, Err io.Writer
	In       io.Reader

	flags *pflag.FlagSet

	endpoints          []string
	srvDomain, srvName string
	insecureDiscovery  bool

	dialTimeout, commandTimeout     time.Duration
	keepaliveTime, keepaliveTimeout time.Duration
	sendBytesMax, receiveBytesMax   int

	caFile, certFile, keyFile     string
	insecureTransport, skipVerify bool
	tlsConfig                     func() (*tls.Config, error)

	user, password, token string
	prompt                *sync.Once
	promptErr             error

	format                           string
	hex, debug, terminal, completing bool
}

// New adds the global flags to root and returns the environment for its commands.
func New(root *cobra.Command) *Env {
	f := root.PersistentFlags()
	e := &Env{Out: root.OutOrStdout(), Err: root.ErrOrStderr(), In: root.InOrStdin(), flags: f, prompt: new(sync.Once)}
	e.terminal, e.tlsConfig = IsTerminal(e.Out), sync.OnceValues(e.loadTLS)

	f.StringSliceVar(&e.endpoints, "endpoints", []string{defaultEndpoint}, "client `URLs` of the members")
	f.StringVarP(&e.srvDomain, "discovery-srv", "d", "", "take the endpoints from this `domain`'s SRV records")
	f.StringVar(&e.srvName, "discovery-srv-name", "", "`suffix` of the SRV service name")
	f.BoolVar(&e.insecureDiscovery, "insecure-discovery", true, "accept discovered endpoints without TLS")
	f.DurationVar(&e.dialTimeout, "dial-timeout", 2*time.Second, "time to wait for a connection")
	f.DurationVar(&e.commandTimeout, "command-timeout", 5*time.Second, "time to wait for a quorum, and for a response")
	f.DurationVar(&e.keepaliveTime, "keepalive-time", 10*time.Second, "ping a connection that is silent this long")
	f.DurationVar(&e.keepaliveTimeout, "keepalive-timeout", 6*time.Second, "time to wait for the reply to a ping")
	f.IntVar(&e.sendBytesMax, "max-request-bytes", 0, "largest request to send (0 means 2 MiB)")
	f.IntVar(&e.receiveBytesMax, "max-recv-bytes", 0, "largest response to accept (0 means 2 GiB)")
	f.StringVar(&e.caFile, "cacert", "", "`file` with the CAs that sign the members' certificates")
	f.StringVar(&e.certFile, "cert", "", "client certificate `file`")
	f.StringVar(&e.keyFile, "key", "", "private key `file` for --cert")
	f.BoolVar(&e.insecureTransport, "insecure-transport", true, "if false, use TLS even without https:// or TLS flags")
	f.BoolVar(&e.skipVerify, "insecure-skip-tls-verify", false, "accept any server certificate")
	f.StringVar(&e.user, "user", "", "log in as `name[:password]`; prompts for a missing password")
	f.StringVar(&e.password, "password", "", "password for --user")
	f.StringVar(&e.token, "auth-jwt-token", "", "use this `token` instead of logging in")
	f.StringVarP(&e.format, "write-out", "w", "simple", "output `format`: "+strings.Join(formats, ", "))
	f.BoolVar(&e.hex, "hex", false, `print keys and values as \xNN, and member IDs in JSON in hexadecimal`)
	f.BoolVar(&e.debug, "debug", false, "log the client's attempts to standard error")
	CompleteFlag(root, "write-out", formats...)

	tidyFlagHelp(root)
	if e.terminal {
		shortenHelp(root)
	}
	root.SilenceErrors, root.SilenceUsage = true, true
	root.SetFlagErrorFunc(flagError)
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Name() == cobra.ShellCompRequestCmd {
			return nil // the completed command's flags are not parsed yet, so Complete calls prepare
		}
		if err := e.prepare(cmd.Context()); err != nil {
			return err
		}
		return WithExit(ExitFormat, e.checkFormat(cmd))
	}
	return e
}

// prepare applies the environment variables and validates the global flags.
func (e *Env) prepare(ctx context.Context) error {
	if err := e.readVariables(); err != nil {
		return err
	}
	e.dialTimeout = cmp.Or(e.dialTimeout, e.commandTimeout) // as in etcdctl, 0 means no separate dial timeout
	switch {
	case e.dialTimeout <= 0 || e.commandTimeout <= 0:
		return errors.New("--dial-timeout and --command-timeout must be positive")
	case e.sendBytesMax < 0 || e.receiveBytesMax < 0:
		return errors.New("--max-request-bytes and --max-recv-bytes cannot be negative")
	}
	if err := e.parseCredentials(); err != nil {
		return err
	}
	return e.resolveEndpoints(ctx)
}

// readVariables sets each global flag that is not on the command line from its ETCDCTL_* variable.
func (e *Env) readVariables() (err error) {
	e.flags.VisitAll(func(f *pflag.Flag) {
		name := "ETCDCTL_" + strings.ToUpper(strings.ReplaceAll(f.Name, "-", "_"))
		if value := os.Getenv(name); value != "" && !f.Changed {
			if invalid := f.Value.Set(value); invalid != nil {
				err = fmt.Errorf("%s: %w", name, invalid)
			}
		}
	})
	return err
}

// Timeout limits ctx to --command-timeout.
func (e *Env) Timeout(ctx context.Context) (context.Context, context.CancelFunc) {
	_ = e.AskPassword(ctx) // prompt before the timeout starts; a later connection attempt returns any error
	return context.WithTimeout(ctx, e.commandTimeout)
}

// CommandTimeout returns --command-timeout.
func (e *Env) CommandTimeout() time.Duration { return e.commandTimeout }

// TimeoutOr is like Timeout, but for a slow request. It limits ctx to fallback, unless the user has set
// --command-timeout.
func (e *Env) TimeoutOr(ctx context.Context, fallback time.Duration) (context.Context, context.CancelFunc) {
	if e.flags.Changed("command-timeout") || os.Getenv("ETCDCTL_COMMAND_TIMEOUT") != "" {
		return e.Timeout(ctx)
	}
	return context.WithTimeout(ctx, fallback)
}

// RequestBytesMax returns the size of the largest request that a client sends.
func (e *Env) RequestBytesMax() int { return cmp.Or(e.sendBytesMax, 2<<20) }

// ResponseBytesMax returns the size of the largest response that a client accepts.
func (e *Env) ResponseBytesMax() int { return cmp.Or(e.receiveBytesMax, math.MaxInt32) }

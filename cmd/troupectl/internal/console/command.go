// Package console implements `troupectl ui`, a web console that gives one browser access to the cluster with the
// credentials from the command line.
//
// access.go decides which requests are admitted. Each page is a method of the type visit, which reads from the cluster
// and passes the data to the page's template in web/. All state of a page is in its URL, and all HTML is generated on
// the server. The console's only script keeps a page current, by polling or with the live updates from live.go. It also
// submits the forms and adds keyboard shortcuts.
package console

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console/cluster"
	"troupe/cmd/troupectl/internal/console/relay"
	"troupe/cmd/troupectl/internal/values"
)

const help = `Serves a web console on this machine's loopback address, and prints its link. It shows keys with their
history, leases, locks, members and their debug pages, with the credentials that you give this command.
Whoever has the link and can reach the port acts as you, until the command ends.`

// console holds the state of one run of `troupectl ui`.
type console struct {
	env     *cli.Env
	cmd     *cobra.Command
	cluster *cluster.Cluster

	port           uint16
	writable       bool
	decoder        values.Decoder
	debugEndpoints []string

	relayToken string
	// examining is a semaphore that allows one run of doctor's checks at a time.
	examining chan struct{}
	// summarizing is a semaphore that allows one call of replay, which watches old events, at a time.
	summarizing chan struct{}
}

// Command returns the ui command.
func Command(e *cli.Env) *cobra.Command {
	c := &console{env: e, examining: make(chan struct{}, 1), summarizing: make(chan struct{}, 1)}
	c.cmd = cli.Leaf("ui", "Browse keys, leases and members in a web browser", 0, 0,
		func(ctx context.Context, _ []string) error { return c.run(ctx) })
	c.cmd.Long = help
	c.cmd.Example = "  troupectl ui --write\n" +
		"  ssh -t -L 2400:127.0.0.1:2400 HOST '. troupe-cluster/admin.env && troupectl ui --port 2400'"
	f := c.cmd.Flags()
	f.Uint16Var(&c.port, "port", 0, "listen on this `port` instead of a free one")
	f.BoolVar(&c.writable, "write", false, "allow creating, editing, deleting and putting back single keys")
	f.StringSliceVar(&c.debugEndpoints, "debug-endpoints", nil,
		"`URLs` of the members' debug pages, if they are not on the client ports")
	c.decoder.AddFlag(c.cmd)
	return c.cmd
}

func (c *console) run(ctx context.Context) error {
	listeners, err := listen(c.port)
	if err != nil {
		return fmt.Errorf("%w; choose another --port", err)
	}
	for _, listener := range listeners {
		defer listener.Close()
	}
	// Denials are routine here: a page first tries to read a whole folder, and only then the ranges that the user may
	// read. Each page explains a denial itself.
	ctx = cli.ExpectDenial(ctx)
	c.cluster, err = cluster.Connect(ctx, c.env)
	if err != nil {
		return err
	}
	defer c.cluster.Close()
	token := rand.Text()
	c.relayToken = rand.Text()
	server := &http.Server{
		Handler: sites{
			consoleHost: {token, c.routes()},
			relayHost:   {c.relayToken, &relay.Relay{Env: c.env, Cluster: c.cluster, DebugEndpoints: c.debugEndpoints}},
		},
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: time.Minute,
	}
	defer func() { _ = server.Close() }()
	failed := make(chan error, len(listeners))
	for _, listener := range listeners {
		go func() { failed <- server.Serve(listener) }()
	}
	if err := c.announce(fmt.Sprintf("http://%s/%s/", listeners[0].Addr(), token)); err != nil {
		return err
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

func (c *console) announce(link string) error {
	rights := "read (--write allows changes)"
	if c.writable {
		rights = "read and write"
	}
	fmt.Fprintf(c.env.Err, "Open this link, and keep it private. Until Ctrl-C, it uses your credentials to %s.\n", rights)
	return cli.Print(c.env, map[string]string{"url": link}, func(w io.Writer) { fmt.Fprintln(w, link) })
}

// listen listens on the same port at both 127.0.0.1 and ::1. The console relays the members' debug pages under the host
// name localhost, for which browsers try ::1 first. If the port were left free at ::1, another user of this machine
// could listen there and capture the access token in those pages' URLs.
func listen(port uint16) ([]net.Listener, error) {
	const attemptsMax = 10
	for attempt := 1; ; attempt++ {
		four, err := net.Listen("tcp4", fmt.Sprint(consoleHost, ":", port))
		if err != nil {
			return nil, err
		}
		six, err := net.Listen("tcp6", fmt.Sprint("[::1]:", four.Addr().(*net.TCPAddr).Port))
		if err == nil {
			return []net.Listener{four, six}, nil
		}
		if !errors.Is(err, syscall.EADDRINUSE) { // the machine has no IPv6
			return []net.Listener{four}, nil
		}
		four.Close()
		if port != 0 || attempt == attemptsMax {
			return nil, err
		}
	}
}

package kv

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// watchGroup is the state of watch --interactive.
type watchGroup struct {
	env      *cli.Env
	client   *clientv3.Client
	watchers []*watcher
	running  sync.WaitGroup
	output   sync.Mutex
	fail     context.CancelCauseFunc
}

// watchInteractively starts a watch for each "watch" line on standard input. The watches continue after the input has
// ended, until one of them fails.
func watchInteractively(interrupt context.Context, e *cli.Env) error {
	client, err := e.Client(interrupt)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, fail := context.WithCancelCause(interrupt)
	g := &watchGroup{env: e, client: client, fail: fail}
	if err := g.read(ctx); !errors.Is(err, io.EOF) {
		fail(err)
	} else if len(g.watchers) == 0 {
		fail(errors.New(`the input ended without a line such as "watch KEY"`))
	}
	g.running.Wait()
	if interrupt.Err() != nil {
		return nil
	}
	return context.Cause(ctx)
}

func (g *watchGroup) read(ctx context.Context) error {
	in := bufio.NewReader(g.env.In)
	for {
		line, err := readLine(ctx, in)
		if invalid := g.execute(ctx, line); invalid != nil {
			fmt.Fprintf(g.env.Err, "Ignoring %q: %s\n", line, cli.Lines(invalid.Error()))
		}
		if err != nil {
			return err
		}
	}
}

func (g *watchGroup) execute(ctx context.Context, line string) error {
	words, err := splitWords(line)
	switch {
	case err != nil || len(words) == 0:
		return err
	case words[0] == "watch":
		return g.start(ctx, words[1:])
	case words[0] == "progress":
		for _, w := range g.watchers {
			w.progressWanted.Store(true)
		}
		return nil
	}
	return errors.New(`type "watch KEY" or "progress"`)
}

func (g *watchGroup) start(ctx context.Context, words []string) error {
	cmd := &cobra.Command{Use: watchUsage}
	var flags watchFlags
	flags.bind(cmd)
	if err := cmd.ParseFlags(words); err != nil {
		return err
	}
	w, err := flags.watcher(ctx, g.env, cmd)
	if err != nil {
		return err
	}
	w.client = g.client
	deliver := w.deliver
	w.deliver = func(r *pb.WatchResponse) error {
		g.output.Lock()
		defer g.output.Unlock()
		return deliver(r)
	}
	g.watchers = append(g.watchers, w)
	g.running.Go(func() { g.fail(w.run(ctx)) })
	return nil
}

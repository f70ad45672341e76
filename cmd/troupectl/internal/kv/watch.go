package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
)

// Watch returns the watch command.
func Watch(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "watch KEY [END] [-- COMMAND [ARG...]]",
		Short: "Print the changes to a key or a range",
		Long: "Print the changes to a key or a range until interrupted. If the member fails or loses its quorum, the\n" +
			"watch continues on another endpoint without losing or repeating an event.\n\n" +
			"COMMAND runs for each event, with ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and\n" +
			"ETCD_WATCH_VALUE set. The last three are in double quotes.",
		ValidArgsFunction: e.Complete(suggestKeys),
	}
	var keys selection
	keys.addFlags(cmd)
	request := &pb.WatchCreateRequest{}
	cmd.Flags().Int64Var(&request.StartRevision, "rev", 0, "start at this revision instead of now")
	cmd.Flags().BoolVar(&request.PrevKv, "prev-kv", false, "also print each key's previous value")
	cmd.Flags().BoolVar(&request.ProgressNotify, "progress-notify", false, "print the member's periodic progress reports")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args, hook := splitWatchArgs(args, cmd.ArgsLenAtDash())
		if err := cli.Args(1, 2)(cmd, args); err != nil {
			return err
		}
		key, end, err := keys.bounds(args)
		if err != nil {
			return err
		}
		if request.StartRevision < 0 {
			return errors.New("--rev cannot be negative")
		}
		request.Key, request.RangeEnd = []byte(key), []byte(end)
		ctx := cmd.Context()
		client, err := e.Client(ctx)
		if err != nil {
			return err
		}
		defer client.Close()
		w := &watcher{env: e, client: client, request: request, deliver: func(r *pb.WatchResponse) error {
			if err := printEvents(e, r); err != nil || len(hook) == 0 {
				return err
			}
			return runHook(ctx, e, hook, r.Events)
		}}
		return w.run(ctx)
	}
	return cmd
}

// splitWatchArgs separates KEY [END] from the command. dash is the number of arguments before "--", or -1.
func splitWatchArgs(args []string, dash int) (keys, hook []string) {
	if key := os.Getenv("ETCDCTL_WATCH_KEY"); key != "" && (dash == 0 || len(args) == 0) {
		if end := os.Getenv("ETCDCTL_WATCH_RANGE_END"); end != "" {
			return []string{key, end}, args
		}
		return []string{key}, args
	}
	if dash > 0 {
		return args[:dash], args[dash:]
	}
	if dash == 0 && len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		return nil, args // the key is missing
	}
	return args, nil
}

func printEvents(e *cli.Env, r *pb.WatchResponse) error {
	return cli.Print(e, clientv3.WatchResponse{Header: r.Header, Events: r.Events}, func(w io.Writer) {
		if len(r.Events) == 0 {
			fmt.Fprintln(w, "progress notify:", r.Header.GetRevision())
		}
		for _, event := range r.Events {
			fmt.Fprintln(w, event.Type)
			printPairs(e, w, event.PrevKv, event.Kv)
		}
	})
}

func runHook(ctx context.Context, e *cli.Env, hook []string, events []*clientv3.Event) error {
	for _, event := range events {
		process := exec.CommandContext(ctx, hook[0], hook[1:]...)
		process.Stdout, process.Stderr = e.Out, e.Err
		process.Env = append(os.Environ(),
			"ETCD_WATCH_REVISION="+strconv.FormatInt(event.Kv.GetModRevision(), 10),
			"ETCD_WATCH_EVENT_TYPE="+strconv.Quote(event.Type.String()),
			"ETCD_WATCH_KEY="+strconv.Quote(string(event.Kv.GetKey())),
			"ETCD_WATCH_VALUE="+strconv.Quote(string(event.Kv.GetValue())))
		if err := process.Run(); err != nil {
			return fmt.Errorf("running %s for revision %d: %w", hook[0], event.Kv.GetModRevision(), err)
		}
	}
	return nil
}

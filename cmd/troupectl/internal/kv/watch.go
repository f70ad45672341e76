package kv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/proto"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/values"
)

const watchUsage = "watch KEY [END] [-- COMMAND [ARG...]]"

// Watch returns the watch command.
func Watch(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:   watchUsage,
		Short: "Print the changes to a key or a range",
		Long: "Print the changes to a key or a range until interrupted. If the member fails or loses its quorum, the\n" +
			"watch continues on another endpoint without losing or repeating an event.\n\n" +
			"COMMAND runs for each event, with ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and\n" +
			"ETCD_WATCH_VALUE set. The last three are in double quotes.",
		ValidArgsFunction: e.Complete(suggestKeys),
	}
	var flags watchFlags
	flags.bind(cmd)
	defaults := flags
	interactive := cmd.Flags().BoolP("interactive", "i", false,
		`read lines from standard input: "watch KEY ..." adds a watch, "progress" prints each one's revision`)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		if *interactive {
			if len(args) > 0 || flags != defaults || cmd.Flags().Changed("decode") {
				return errors.New(`with --interactive, keys and their flags go on standard input, as in "watch KEY --prefix"`)
			}
			return watchInteractively(ctx, e)
		}
		w, err := flags.watcher(ctx, e, cmd)
		if err != nil {
			return err
		}
		w.client, err = e.Client(ctx)
		if err != nil {
			return err
		}
		defer w.client.Close()
		return w.run(ctx)
	}
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

type watchFlags struct {
	selection
	revision           int64
	previous, progress bool
	display            values.Display
}

func (f *watchFlags) bind(cmd *cobra.Command) {
	f.addFlags(cmd)
	f.display.AddDecodingFlags(cmd)
	cmd.Flags().Int64Var(&f.revision, "rev", 0, "start at this revision instead of now")
	cmd.Flags().BoolVar(&f.previous, "prev-kv", false, "also print each key's previous value")
	cmd.Flags().BoolVar(&f.progress, "progress-notify", false, "print the member's periodic progress reports")
}

// watcher returns the watcher for a parsed command line. The caller must set the watcher's client.
func (f *watchFlags) watcher(ctx context.Context, e *cli.Env, cmd *cobra.Command) (*watcher, error) {
	args, hook := splitWatchArgs(cmd.Flags().Args(), cmd.ArgsLenAtDash())
	if err := cli.Args(1, 2)(cmd, args); err != nil {
		return nil, err
	}
	key, end, err := f.bounds(args)
	if err != nil {
		return nil, err
	}
	if f.revision < 0 {
		return nil, errors.New("--rev cannot be negative")
	}
	if err := f.display.Check(e); err != nil {
		return nil, err
	}
	request := &pb.WatchCreateRequest{
		Key: []byte(key), RangeEnd: []byte(end), StartRevision: f.revision, PrevKv: f.previous, ProgressNotify: f.progress,
	}
	return &watcher{env: e, request: request, deliver: func(r *pb.WatchResponse) error {
		if err := printEvents(e, f.decoded(ctx, e, r)); err != nil || len(hook) == 0 {
			return err
		}
		return runHook(ctx, e, hook, r.Events)
	}}, nil
}

// decoded returns r with its values decoded for display. It decodes a copy, because the COMMAND that watch runs for
// each event must get the stored values.
func (f *watchFlags) decoded(ctx context.Context, e *cli.Env, r *pb.WatchResponse) *pb.WatchResponse {
	if !f.display.Decodes(e) {
		return r
	}
	r = proto.CloneOf(r)
	for _, event := range r.Events {
		decodePairs(ctx, e, &f.display, event.PrevKv, event.Kv)
	}
	return r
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

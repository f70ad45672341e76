// Command troupectl is the command-line client for troupe and etcd clusters.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/grpclog"

	"troupe/cmd/internal/buildinfo"
	"troupe/cmd/troupectl/internal/applycmd"
	"troupe/cmd/troupectl/internal/authcmd"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/console"
	"troupe/cmd/troupectl/internal/data"
	"troupe/cmd/troupectl/internal/doctor"
	"troupe/cmd/troupectl/internal/elsewhere"
	"troupe/cmd/troupectl/internal/enableauth"
	"troupe/cmd/troupectl/internal/endpointcmd"
	"troupe/cmd/troupectl/internal/guard"
	"troupe/cmd/troupectl/internal/inspect"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/leasecmd"
	"troupe/cmd/troupectl/internal/lockcmd"
	"troupe/cmd/troupectl/internal/maintenance"
	"troupe/cmd/troupectl/internal/membercmd"
	"troupe/cmd/troupectl/internal/mirror"
	"troupe/cmd/troupectl/internal/recoverycmd"
	"troupe/cmd/troupectl/internal/setupcmd"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/cmd/troupectl/internal/top"
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == guard.Argument {
		os.Exit(guard.Main(os.Args[2:]))
	}
	limitMemory()
	silenceGRPC()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	root, e := newRoot()
	os.Exit(e.Execute(ctx, root))
}

func newRoot() (*cobra.Command, *cli.Env) {
	root := &cobra.Command{
		Use: "troupectl", Version: buildinfo.String(),
		Long: "troupectl reads, writes, inspects, maintains and backs up a troupe or etcd cluster.\n\n" +
			"Each global flag can also be set by a variable, such as ETCDCTL_ENDPOINTS for --endpoints.",
	}
	e := cli.New(root)
	addGroup(root, "Set up a cluster:", setupcmd.Init(e), setupcmd.Cert(e), applycmd.Command(e))
	addGroup(root, "Read and write keys:", kv.Put(e), kv.Get(e), kv.Ls(e), kv.Del(e), kv.Txn(e), kv.Watch(e),
		kv.History(e), kv.Find(e), recoverycmd.Export(e), recoverycmd.Import(e))
	addGroup(root, "Coordinate clients:", leasecmd.Command(e), lockcmd.Lock(e), lockcmd.Elect(e))
	addGroup(root, "Control access:", authcmd.User(e), authcmd.Role(e), authcmd.Auth(e), enableauth.Command(e),
		kv.WhoCan(e))
	addGroup(root, "Inspect the cluster:", console.Command(e), inspect.Status(e), doctor.Command(e), top.Command(e),
		inspect.Keyspace(e), inspect.Clients(e), endpointcmd.Command(e))
	addGroup(root, "Maintain the cluster:", membercmd.Command(e), maintenance.MoveLeader(e), maintenance.Compact(e),
		maintenance.Defrag(e), maintenance.Alarm(e), maintenance.Downgrade(e))
	addGroup(root, "Back up and recover:", snapshot.Command(e), recoverycmd.Command(e), recoverycmd.Revert(e),
		data.Command(e), mirror.Command(e))
	root.AddCommand(sleepCommand())
	root.AddCommand(elsewhere.Commands()...)
	root.AddCommand(&cobra.Command{
		Use: "version", Short: "Print troupectl's version", Args: cli.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			return cli.Print(e, map[string]string{"version": root.Version}, func(w io.Writer) {
				fmt.Fprintln(w, "troupectl version", root.Version)
			})
		},
	})
	return root, e
}

// silenceGRPC discards gRPC's own log, unless an environment variable asks for that log. gRPC logs harmless things as
// errors, for example that etcd's grpc-proxy has no health service.
func silenceGRPC() {
	if os.Getenv("GRPC_GO_LOG_SEVERITY_LEVEL") == "" && os.Getenv("ETCD_CLIENT_DEBUG") == "" {
		grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
	}
}

// addGroup adds commands that the help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

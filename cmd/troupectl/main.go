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

	"troupe/cmd/internal/buildinfo"
	"troupe/cmd/troupectl/internal/archivecmd"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/data"
	"troupe/cmd/troupectl/internal/doctor"
	"troupe/cmd/troupectl/internal/elsewhere"
	"troupe/cmd/troupectl/internal/enableauth"
	"troupe/cmd/troupectl/internal/inspect"
	"troupe/cmd/troupectl/internal/kv"
	"troupe/cmd/troupectl/internal/maintenance"
	"troupe/cmd/troupectl/internal/membercmd"
	"troupe/cmd/troupectl/internal/snapshot"
	"troupe/cmd/troupectl/internal/top"
)

func main() {
	limitMemory()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	root := &cobra.Command{
		Use: "troupectl", Version: buildinfo.String(),
		Long: "troupectl reads, writes, inspects, maintains and backs up a troupe or etcd cluster.\n\n" +
			"Each global flag can also be set by a variable, such as ETCDCTL_ENDPOINTS for --endpoints.\n" +
			"Use etcdctl for transactions, leases, locks, users and roles.",
	}
	e := cli.New(root)
	root.AddCommand(kv.Put(e), kv.Get(e), kv.Del(e), kv.Watch(e), kv.History(e), archivecmd.Revert(e))
	root.AddCommand(membercmd.Command(e), enableauth.Command(e))
	root.AddCommand(inspect.Status(e), inspect.Keyspace(e), inspect.Clients(e))
	root.AddCommand(snapshot.Command(e), archivecmd.Command(e), data.Command(e))
	root.AddCommand(doctor.Command(e), top.Command(e))
	root.AddCommand(maintenance.Compact(e), maintenance.Defrag(e), maintenance.Alarm(e), maintenance.MoveLeader(e))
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
	os.Exit(e.Execute(ctx, root))
}

package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/memberlist"
	"troupe/proto/bytesize"
)

// Alarm returns the alarm command.
func Alarm(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "alarm", Short: "List and disarm alarms",
		RunE: func(*cobra.Command, []string) error { return errors.New("alarm needs one of list and disarm") },
	}
	cmd.AddCommand(listCommand(e), disarmCommand(e))
	return cli.Offer(cmd, cli.FormatFields, cli.FormatProtobuf)
}

// alarms is a list of alarms, together with the members' names by their ID.
type alarms struct {
	*pb.AlarmResponse
	names map[uint64]string
}

func listCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "Print the raised alarms", Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			raised, err := cli.Call(cmd.Context(), e, e.Client, listAlarms)
			if err != nil {
				return err
			}
			return raised.show(e)
		},
	}
}

func listAlarms(ctx context.Context, c *clientv3.Client) (alarms, error) {
	r, err := c.AlarmList(ctx)
	a := alarms{(*pb.AlarmResponse)(r), map[uint64]string{}}
	if err != nil || len(r.Alarms) == 0 {
		return a, err
	}
	if list, err := c.MemberList(ctx, clientv3.WithSerializable()); err == nil { // on an error, only the IDs are shown
		for _, m := range list.Members {
			a.names[m.ID] = m.Name
		}
	}
	return a, nil
}

func (a alarms) name(alarm *pb.AlarmMember) string {
	return cli.Text(cmp.Or(a.names[alarm.MemberID], memberlist.Hex(alarm.MemberID)))
}

func (a alarms) show(e *cli.Env) error {
	return cli.Show(e, a.AlarmResponse, cli.Forms{Text: a.write, Protobuf: a.AlarmResponse, Fields: func(f cli.Fields) {
		f.Header(a.Header)
		for _, alarm := range a.Alarms {
			f.ID("MemberID", alarm.MemberID)
			f.Word("AlarmType", alarm.Alarm.String())
			f.EndItem()
		}
	}})
}

// write prints a line for each alarm. The line begins like etcdctl's, and adds the member's name.
func (a alarms) write(w io.Writer) {
	for _, alarm := range a.Alarms {
		fmt.Fprintf(w, "memberID:%d alarm:%s (%s)\n", alarm.MemberID, alarm.Alarm, a.name(alarm))
	}
}

func disarmCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "disarm", Short: "Clear the NOSPACE alarms, and print them",
		Args: cli.Args(0, 0), ValidArgsFunction: cobra.NoFileCompletions,
	}
	corrupt := cmd.Flags().Bool("corrupt", false, "also clear CORRUPT; only once troupectl doctor finds equal hashes")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var kept []string
		cleared, err := cli.Call(cmd.Context(), e, e.Admin, func(ctx context.Context, c *clientv3.Client) (alarms, error) {
			a, err := listAlarms(ctx, c)
			if err != nil {
				return a, err
			}
			a.Alarms = slices.DeleteFunc(a.Alarms, func(alarm *pb.AlarmMember) bool {
				keep := alarm.Alarm == pb.AlarmType_CORRUPT && !*corrupt
				if keep {
					kept = append(kept, a.name(alarm))
				}
				return keep
			})
			for _, alarm := range a.Alarms {
				if _, err := c.AlarmDisarm(ctx, (*clientv3.AlarmMember)(alarm)); err != nil {
					return a, err
				}
			}
			return a, nil
		})
		if err != nil {
			return err
		}
		if err := cleared.show(e); err != nil {
			return err
		}
		if slices.ContainsFunc(cleared.Alarms, func(a *pb.AlarmMember) bool { return a.Alarm == pb.AlarmType_NOSPACE }) {
			warnOverQuota(cmd.Context(), e)
		}
		if len(kept) > 0 {
			return fmt.Errorf("CORRUPT stays raised for %s, whose data may differ from the other members'\n"+
				`  run "troupectl doctor"; once the hashes agree, clear it with --corrupt`, strings.Join(kept, ", "))
		}
		return nil
	}
	return cmd
}

// warnOverQuota prints a warning for each member that may raise NOSPACE again, because its database is still over its
// quota or its size cannot be read.
func warnOverQuota(ctx context.Context, e *cli.Env) {
	members, err := memberlist.Find(ctx, e, e.Endpoints())
	if err != nil {
		fmt.Fprintln(e.Err, "Warning: the sizes of the databases were not checked:", cli.Text(err.Error()))
	}
	for i, s := range memberlist.Statuses(ctx, e, members) {
		switch name := cli.Text(members[i].Name); {
		case s == nil && len(members[i].Endpoints) > 0:
			fmt.Fprintf(e.Err, "Warning: %s does not answer; if it is over its quota, it will raise NOSPACE again\n", name)
		case s.GetDbSizeQuota() > 0 && s.DbSize >= s.DbSizeQuota:
			fmt.Fprintf(e.Err, "Warning: the database of %s is still over its quota (%s of %s, %s in use), so the next put "+
				"can raise NOSPACE again\n  `%s` shows how to free space\n", name, bytesize.Format(s.DbSize),
				bytesize.Format(s.DbSizeQuota), bytesize.Format(s.DbSizeInUse), e.CommandLine("doctor"))
		}
	}
}

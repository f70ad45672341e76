package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/membercmd"
	"troupe/cmd/troupectl/internal/memberlist"
)

// transferAttemptsMax limits the attempts of move-leader. An attempt is repeated if an election happens between finding
// the leader and asking it to transfer the leadership.
const transferAttemptsMax = 5

// transfer is the JSON result of move-leader, with hexadecimal member IDs. From equals To if the member was already the
// leader.
type transfer struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// MoveLeader returns the move-leader command.
func MoveLeader(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "move-leader MEMBER", Short: "Make a voter, given by name or ID, the leader",
		Args: cli.Args(1, 1), ValidArgsFunction: e.Complete(membercmd.SuggestIDs),
		RunE: func(cmd *cobra.Command, args []string) error {
			members, err := memberlist.Find(cmd.Context(), e, e.Endpoints())
			if err != nil {
				return err
			}
			to, err := chooseVoter(members, args[0])
			if err != nil {
				return err
			}
			var from memberlist.Member
			for range transferAttemptsMax {
				if from, err = moveLeader(cmd.Context(), e, members, to); !errors.Is(err, rpctypes.ErrNotLeader) {
					break
				}
			}
			if err != nil {
				return err
			}
			return cli.Print(e, transfer{From: from.ID, To: to.ID}, func(w io.Writer) {
				if from.ID == to.ID {
					fmt.Fprintf(w, "%s is already the leader\n", cli.Text(to.Name))
				} else {
					fmt.Fprintf(w, "Leadership transferred from %s to %s (%s)\n", from.ID, to.ID, cli.Text(to.Name))
				}
			})
		},
	}
}

// chooseVoter returns the voter whose hexadecimal ID or name is word. A match of the ID takes precedence, because
// etcdctl accepts only IDs.
func chooseVoter(members []memberlist.Member, word string) (memberlist.Member, error) {
	id, notHex := strconv.ParseUint(word, 16, 64)
	found := slices.DeleteFunc(slices.Clone(members), func(m memberlist.Member) bool {
		return notHex != nil || m.ID != memberlist.Hex(id)
	})
	if len(found) == 0 {
		found = slices.DeleteFunc(slices.Clone(members), func(m memberlist.Member) bool { return m.Name != word })
	}
	switch {
	case len(found) == 0:
		return memberlist.Member{}, errors.New(`no member has that name or ID; "troupectl member list" shows them`)
	case len(found) > 1:
		return memberlist.Member{}, errors.New(`several members have that name; use an ID from "troupectl member list"`)
	case found[0].Learner:
		return memberlist.Member{}, fmt.Errorf(`%s is a learner; first run "troupectl member promote %s", `+
			"which needs a quorum", found[0].Name, found[0].ID)
	}
	return found[0], nil
}

// moveLeader finds the current leader, and asks it to transfer the leadership to the member to. It returns the former
// leader.
func moveLeader(ctx context.Context, e *cli.Env, members []memberlist.Member, to memberlist.Member,
) (memberlist.Member, error) {
	id, err := cli.Call(ctx, e, e.Client, func(ctx context.Context, c *clientv3.Client) (string, error) {
		s, err := pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
		return memberlist.Hex(s.GetLeader()), err
	})
	if err != nil || id == to.ID {
		return to, err
	}
	i := slices.IndexFunc(members, func(m memberlist.Member) bool { return m.ID == id })
	if i < 0 {
		return to, rpctypes.ErrNotLeader // an election has just begun
	}
	from := members[i]
	c, err := from.Reach(ctx, e)
	if err != nil {
		return from, fmt.Errorf("only the leader, %s, can hand over: %w", from.Name, err)
	}
	defer c.Close()
	target, _ := strconv.ParseUint(to.ID, 16, 64) // cannot fail, because memberlist.Hex formatted the ID
	ctx, cancel := e.Timeout(ctx)
	defer cancel()
	_, err = c.Maintenance().MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: target})
	if cli.Unavailable(err) {
		return from, fmt.Errorf("%s did not take over from %s in time; it may be down or behind\n"+
			`  "troupectl status --cluster" shows its state, and who leads now`, to.Name, from.Name)
	}
	return from, rpctypes.Error(err)
}

// Package setupcmd implements troupectl init and cert. They change a clusterdir.Dir, and print the steps that bring
// the change to the cluster.
package setupcmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
)

const (
	defaultDays = 365
	withPackage = " --package FILE.deb"

	memberHelp = "A member is " + clusterdir.MemberSyntax + ".\n" +
		"HOST is the name or IP address at which the others reach it. Before a port, write IPv6 as [ADDRESS].\n" +
		"The client port is 2379, and the peer port the one after the client port, unless you give them.\n" +
		"Add each further address from which the host calls its peers, or at which clients reach it."
)

// options are the flags that the commands share.
type options struct {
	env  *cli.Env
	dir  string
	days int
	// inheritDays is true if the command has a --days flag that the user did not set. The value stored in the cluster
	// directory then applies.
	inheritDays bool
}

// bind adds --dir to a command and its subcommands, and makes them check their flags before they run.
func (o *options) bind(cmd *cobra.Command) *cobra.Command {
	cmd.PersistentFlags().StringVar(&o.dir, "dir", clusterdir.DefaultPath,
		"`directory` with the cluster's CAs and folders")
	cmd.PersistentPreRunE = func(running *cobra.Command, args []string) error {
		switch {
		case o.dir == "":
			return errors.New("--dir is empty")
		case o.days < 1 || o.days > clusterdir.AuthorityDays:
			return fmt.Errorf("--days must be between 1 and %d", clusterdir.AuthorityDays)
		}
		days := running.Flags().Lookup("days")
		o.inheritDays = days != nil && !days.Changed
		// These commands contact nothing, so ETCDCTL_DISCOVERY_SRV must not cause a lookup.
		if err := running.Flags().Set("discovery-srv", ""); err != nil {
			return err
		}
		// Mark the flag as unset again. Otherwise the commands that error messages suggest would include it.
		defer func() { running.Flag("discovery-srv").Changed = false }()
		return running.Root().PersistentPreRunE(running, args)
	}
	return cmd
}

func (o *options) withDays(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().IntVar(&o.days, "days", defaultDays,
		"how long the new certificates are valid; init's value is cert's default")
	return cmd
}

// Init returns the init command.
func Init(e *cli.Env) *cobra.Command {
	o := &options{env: e}
	var c clusterdir.Cluster
	var setup clusterdir.Setup
	var settings []string
	var etcdHost string
	cmd := cli.Leaf("init NAME=HOST...", "Write the certificates and settings of a new, secure cluster", 1, math.MaxInt,
		func(ctx context.Context, args []string) (err error) {
			if setup.Settings, err = clusterdir.ParseSettings(settings); err != nil {
				return fmt.Errorf("--set: %w", err)
			}
			if len(args) == 0 {
				return o.createFromEtcd(ctx, etcdHost, setup.Settings)
			}
			return o.create(c, setup, args)
		})
	needsMembers := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error { return checkInitArguments(cmd, args, needsMembers) }
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("backup-url") && setup.BackupURL == "" { // perhaps from a script's unset variable
			return errors.New("--backup-url is empty; for a cluster without a backup, leave it out")
		}
		return nil
	}
	cmd.Long = "Writes a CA for clients and one for peers, a folder for each member's /etc/troupe, and root's\n" +
		"certificate, and prints the steps that start the cluster. It contacts nothing and overwrites nothing.\n\n" +
		"With --from-etcd, it instead reads a running etcd cluster and its hosts over ssh, so that apply can\n" +
		"move that cluster to troupe. If authentication is on, add --user, or --cert and --key.\n\n" +
		memberHelp
	cmd.Example = "  troupectl init m1=10.0.0.1 m2=db2.example.com m3=10.0.0.3,192.168.0.3\n" +
		"  troupectl init m1=10.0.0.1 --backup-url /mnt/backup --set listen-metrics-urls=http://0.0.0.0:2381\n" +
		"  troupectl init --local m1=127.0.0.1:2379 m2=127.0.0.1:3379 m3=127.0.0.1:4379\n" +
		"  troupectl init --from-etcd 10.0.0.1"
	cmd.Flags().StringVar(&etcdHost, flagFromEtcd, "", "read the running etcd cluster with a member on this `host`")
	cmd.Flags().BoolVar(&c.Kubernetes, "kubernetes", false, "leave compaction and auditing to Kubernetes' API server")
	cmd.Flags().StringVar(&setup.BackupURL, "backup-url", "",
		"shared directory or s3://BUCKET/PREFIX for a continuous backup, encrypted with a new key")
	cmd.Flags().StringVar(&setup.CredentialsFile, "backup-credentials-file", "",
		"`file` with the bucket's keys, in AWS's format, which the members get")
	cmd.Flags().StringArrayVar(&settings, "set", nil,
		"give all members, also later ones, a flag of troupe as `KEY=VALUE`; may be repeated")
	cli.CompleteFlag(cmd, "set")
	cmd.Flags().BoolVar(&c.Local, "local", false, "run all members on this machine from --dir, to try it out")
	return o.bind(o.withDays(cmd))
}

func (o *options) create(c clusterdir.Cluster, setup clusterdir.Setup, args []string) error {
	var err error
	if c.Members, err = parseMembers(args); err != nil {
		return err
	}
	d, err := clusterdir.Create(o.dir, c, setup, time.Now(), o.days)
	if err != nil {
		return err
	}
	defer d.Close()
	steps, err := byHand(d, beforeBootstrap(d))
	if err != nil {
		return err
	}
	r := result{
		Summary: fmt.Sprintf("Wrote %s. Its keys give full access to the cluster: keep it secret, off the members, "+
			"and in a backup.", d.Path),
		Certificates: d.Certificates(), Warnings: memberWarnings(d),
		Steps: append(steps, afterBootstrap(d)...),
	}.offering(d, withPackage)
	if d.BackupURL() != "" {
		r.Summary += " Nothing can be restored without " + d.BackupKey() + ", so keep a copy apart from the backup."
	}
	if keys, _ := os.ReadFile(d.BackupCredentials()); bytes.Contains(keys, []byte("aws_session_token")) {
		r.Warnings = append(r.Warnings, "the bucket's keys have a session token, so the backup stops when they expire; "+
			"put lasting keys into "+d.BackupCredentials()+", or use credentials=instance")
	}
	var text bytes.Buffer
	r.write(&text)
	if err := d.SaveSteps(text.Bytes()); err != nil {
		r.Warnings = append(r.Warnings, fmt.Sprintf("keep these steps, because they could not be saved: %v", err))
	} else {
		r.Summary += " The steps below are also in " + d.Steps() + "."
	}
	return o.print(d, r)
}

// Cert returns the cert command.
func Cert(e *cli.Env) *cobra.Command {
	o := &options{env: e}
	member := cli.Leaf("member NAME=HOST...", "Write the folders of members that join", 1, math.MaxInt,
		o.inDir(addEtcdMembers, o.addMembers))
	member.Long = member.Short + ", and print the steps that add them.\n\n" + memberHelp
	revoke := cli.Leaf("revoke NAME...", "Revoke all certificates of clients or members", 1, math.MaxInt,
		o.inDir(removeEtcdMembers, revoke))
	list := cli.Leaf("list", "Show when the newest certificates in --dir expire", 0, 0,
		o.inDir(listEtcdCertificates, func(d *clusterdir.Dir, _ []string) (result, error) {
			return result{Certificates: d.Certificates()}, nil
		}))
	return o.bind(cli.Parent("cert", "Issue, renew, revoke and list the certificates of a cluster from init",
		o.withDays(o.client()), o.withDays(member), o.withDays(o.renew()), revoke, list))
}

// inDir returns a command's run function, which opens the cluster directory, calls run, and prints the result. If the
// directory was made by `init --from-etcd`, it calls fromEtcd instead of run.
func (o *options) inDir(fromEtcd etcdCommand, run func(*clusterdir.Dir, []string) (result, error),
) func(context.Context, []string) error {
	return func(_ context.Context, args []string) error {
		if clusterdir.InUse(o.dir) {
			fmt.Fprintln(o.env.Err, "Waiting for another apply or cert in", cli.Text(o.dir))
		}
		d, err := clusterdir.Open(o.dir, time.Now())
		if err != nil {
			return err
		}
		defer d.Close()
		if o.inheritDays && d.Days > 0 {
			o.days = d.Days
		}
		if d.FromEtcd != nil {
			return fromEtcd(o, d, args)
		}
		r, err := run(d, args)
		if err != nil {
			return err
		}
		r.Warnings = append(r.Warnings, d.UpgradeVariables()...)
		return errors.Join(o.print(d, r), r.incomplete)
	}
}

func (o *options) client() *cobra.Command {
	var noUser bool
	cmd := cli.Leaf("client NAME", "Issue a certificate that acts as the user NAME", 1, 1,
		o.inDir(refuseClient, func(d *clusterdir.Dir, args []string) (result, error) {
			name := args[0]
			add := d.AddClient
			steps := clientSteps
			if noUser {
				add = d.AddClientWithoutUser
				steps = loginSteps
			}
			if err := add(name, o.days); err != nil {
				return result{}, err
			}
			return result{Summary: "Wrote " + d.ClientFolder(name) + ". The members need no new file and no restart.",
				Certificates: d.Held(name), Steps: steps(d, name)}, nil
		}))
	cmd.Flags().BoolVar(&noUser, "no-user", false,
		"leave out the common name, so that calls need a login: for a proxy, or a JSON client such as Patroni")
	return cmd
}

func parseMembers(args []string) (members []clusterdir.Member, _ error) {
	for _, arg := range args {
		m, err := clusterdir.ParseMember(arg)
		if err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}

func (o *options) addMembers(d *clusterdir.Dir, args []string) (result, error) {
	members, err := parseMembers(args)
	if err = cmp.Or(err, d.CheckJoining(members...)); err != nil {
		return result{}, err
	}
	var folders, unshared []string
	for _, m := range members {
		if err := d.AddMember(m, o.days); err != nil {
			return result{}, err
		}
		folders = append(folders, d.MemberFolder(m.Name))
		if keys := d.Unshared(m); len(keys) > 0 {
			unshared = append(unshared, fmt.Sprintf("the folders of other members set %s, which %s lacks; add that to %s "+
				"before you deliver it, and to %s for later members", strings.Join(keys, ", "), m.Name, d.Config(m),
				d.SettingsFile()))
		}
	}
	steps, err := byHand(d, beforeJoining(d, len(members)))
	return result{Summary: "Wrote " + strings.Join(folders, ", ") + ". The other members need no restart.",
		Certificates: d.Held(names(members)...), Steps: steps,
		Warnings: slices.Concat(memberWarnings(d), d.Warnings, unshared)}.offering(d, withPackage), err
}

func (o *options) renew() *cobra.Command {
	var further []string
	cmd := cli.Leaf("renew [NAME...]", "Renew the certificates of all members and clients, or of those named",
		0, math.MaxInt, o.inDir(refuseRenewal, func(d *clusterdir.Dir, names []string) (result, error) {
			if err := d.Renew(names, further, o.days); err != nil {
				return result{}, err
			}
			renewed := d.Held(names...)
			steps, err := byHand(d, beforeRenewal(d, renewed))
			return result{Summary: "Renewed with the same keys. The old certificates stay valid until they expire. " +
				"The members need no restart.", Certificates: renewed, Warnings: keyWarnings(d, renewed),
				Steps: append(steps, afterRenewal(d, renewed)...)}.offering(d, ""), err
		}))
	cmd.Flags().StringSliceVar(&further, "add-address", nil, "further `names` or IP addresses for a member's certificates")
	return cmd
}

func revoke(d *clusterdir.Dir, names []string) (result, error) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if err := d.CheckRevoking(names...); err != nil {
		return result{}, err
	}
	var revoked []clusterdir.Certificate
	var members []string
	former := slices.Clone(d.Members)
	for _, name := range names {
		certificates, err := d.Revoke(name)
		if err != nil {
			return result{}, err
		}
		revoked = append(revoked, certificates...)
		if certificates[0].Kind != clusterdir.Client {
			members = append(members, name)
		}
	}
	before, after := aroundRevocation(d, revoked)
	steps, err := byHand(d, beforeRevocation(d, members), former...)
	return result{Summary: "Revoked " + strings.Join(names, ", ") + ". A member that has the new lists refuses new " +
		"connections with those certificates, with no restart.", Certificates: revoked,
		Steps: slices.Concat(before, steps, []step{after}), incomplete: d.CheckRevoked(revoked)}.offering(d, ""), err
}

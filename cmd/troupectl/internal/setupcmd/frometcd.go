package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"troupe/cmd/internal/pemfile"
	"troupe/cmd/troupectl/internal/applycmd"
	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
)

// This file implements init and cert for a cluster directory made by `init --from-etcd`. Such a directory lacks the key
// of the CA that the members trust. So cert can neither issue nor revoke a certificate in a way that the members would
// notice. It also prints no manual steps, because those would deliver the wrong files.

const flagFromEtcd = "from-etcd"

// checkInitArguments requires either members, or --from-etcd without the flags that describe a new cluster.
func checkInitArguments(cmd *cobra.Command, args []string, otherwise cobra.PositionalArgs) error {
	if !cmd.Flags().Changed(flagFromEtcd) {
		return otherwise(cmd, args)
	}
	for _, name := range []string{"local", "kubernetes", "days", "backup-url", "backup-credentials-file"} {
		if cmd.Flags().Changed(name) {
			return fmt.Errorf("--from-etcd takes no --%s, because the move changes no behaviour. Edit settings.yaml "+
				"after the move", name)
		}
	}
	if len(args) > 0 {
		return errors.New("--from-etcd takes one host, and reads the other members from the cluster")
	}
	return nil
}

func (o *options) createFromEtcd(ctx context.Context, address string, overrides clusterdir.Settings) error {
	m, err := clusterdir.ParseMember("m=[" + strings.Trim(address, "[]") + "]")
	if err != nil || len(m.Further) > 0 {
		return fmt.Errorf("--from-etcd %q: give the name or IP address of one member's host, without a scheme or a port",
			address)
	}
	if entries, _ := os.ReadDir(o.dir); len(entries) > 0 { // clusterdir reports any other problem with o.dir
		return fmt.Errorf("%s is not empty, and nothing was changed; choose another --dir", o.dir)
	}
	admin, err := o.givenAdmin(ctx)
	if err != nil {
		return err
	}
	etcd, warnings, err := applycmd.ReadEtcd(ctx, o.env,
		applycmd.EtcdQuery{Address: m.Host, Admin: admin, Overrides: overrides})
	if err != nil {
		return cli.AdvisedError{Cause: err}
	}
	d, err := clusterdir.CreateFromEtcd(o.dir, etcd, time.Now())
	if err != nil {
		return err
	}
	defer d.Close()
	if admin.Cert == nil && etcd.Admin.Cert != nil {
		warnings = append(warnings, fmt.Sprintf("apply connects with a copy of a member's certificate, in %s. Renew that "+
			"copy too, or replace it by a certificate of your own", d.ClientFolder(clusterdir.Root)))
	}
	var members []string
	for _, m := range d.Members {
		members = append(members, m.Name+" at "+m.Host)
	}
	return o.printFromEtcd(result{
		Summary: fmt.Sprintf("Read etcd %s with the members %s, and changed nothing on them. Wrote %s, with etcd's "+
			"settings in %s. It gives full access to the cluster: keep it secret, off the members, and in a backup.",
			etcd.Release, strings.Join(members, ", "), d.Path, d.SettingsFile()),
		Certificates: d.EtcdCertificates(), Warnings: warnings, Apply: withDir(d, "troupectl apply"+withPackage),
	}, "moves the members to troupe")
}

// givenAdmin reads the credentials that the global flags name.
func (o *options) givenAdmin(ctx context.Context) (a clusterdir.Admin, err error) {
	ca, cert, key := o.env.TLSFiles()
	if (cert == "") != (key == "") {
		return a, errors.New("--cert and --key must be given together")
	}
	for _, file := range []struct {
		flag, path string
		into       *[]byte
	}{{"--cacert", ca, &a.CA}, {"--cert", cert, &a.Cert}, {"--key", key, &a.Key}} {
		if file.path == "" {
			continue
		}
		if *file.into, err = pemfile.Read(file.path); err != nil {
			return a, fmt.Errorf("%s %s: %w", file.flag, file.path, err)
		}
	}
	if applycmd.HasKey(a.CA) {
		return a, fmt.Errorf("--cacert %s has a private key, and the directory never takes the key of your CA. Give a "+
			"file with only the certificates", ca)
	}
	a.User, a.Password, err = o.env.TakeCredentials(ctx)
	return a, err
}

// printFromEtcd is like print, but prints no manual steps. effect describes what the command r.Apply does.
func (o *options) printFromEtcd(r result, effect string) error {
	err := cli.Print(o.env, r, func(w io.Writer) {
		if len(r.Certificates) > 0 {
			result{Summary: r.Summary, Certificates: r.Certificates}.write(w)
		} else {
			fmt.Fprintln(w, cli.Text(r.Summary))
		}
		if r.Apply != "" {
			fmt.Fprintf(w, "\n\"%s\" %s (docs/from-etcd.md).\n", cli.Text(r.Apply), effect)
		}
	})
	for _, warning := range r.Warnings {
		fmt.Fprintln(o.env.Err, "Warning:", cli.Text(warning))
	}
	return err
}

// etcdCommand implements a subcommand of cert for a cluster directory made by `init --from-etcd`.
type etcdCommand func(o *options, d *clusterdir.Dir, args []string) error

const lacksKey = "this cluster has moved from etcd, and the directory lacks the key of your CA"

func refuseClient(*options, *clusterdir.Dir, []string) error {
	return errors.New(lacksKey + ". Issue the client's certificate with that CA, as you did for etcd")
}

func refuseRenewal(_ *options, d *clusterdir.Dir, _ []string) error {
	return fmt.Errorf(`%s. Issue the certificates with that CA, put them in place of the etcd-* files in %s and of those `+
		`in %s, and run "%s"`, lacksKey, d.MemberFolder("NAME"), d.ClientFolder(clusterdir.Root),
		withDir(d, "troupectl apply"))
}

func listEtcdCertificates(o *options, d *clusterdir.Dir, _ []string) error {
	r := result{Certificates: d.EtcdCertificates()}
	if len(r.Certificates) == 0 {
		r.Summary = "The members use no certificates."
	}
	return o.printFromEtcd(r, "")
}

func addEtcdMembers(o *options, d *clusterdir.Dir, args []string) error {
	members, err := parseMembers(args)
	if err == nil {
		err = d.CheckJoining(members...)
	}
	if err != nil {
		return err
	}
	var sentences []string
	for _, m := range members {
		if err := d.AddMember(m, o.days); err != nil {
			return err
		}
		m, _ = d.Member(m.Name)
		sentences = append(sentences, "Wrote "+d.MemberFolder(m.Name)+".")
		if missing := d.MissingEtcdFiles(m); len(missing) > 0 {
			sentences = append(sentences, fmt.Sprintf("Before apply, put %s there. Issue the certificates for %s with your "+
				"own CA, like those of the other members.", strings.Join(missing, ", "), m.Host))
		}
	}
	return o.printFromEtcd(result{Summary: strings.Join(sentences, " "), Certificates: []clusterdir.Certificate{},
		Warnings: d.Warnings, Apply: withDir(d, "troupectl apply"+withPackage)}, "adds the members")
}

func removeEtcdMembers(o *options, d *clusterdir.Dir, names []string) error {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, name := range names {
		if !slices.ContainsFunc(d.Certificates(), func(c clusterdir.Certificate) bool {
			return c.Name == name && c.Kind == clusterdir.Peer
		}) {
			return fmt.Errorf(`%s is no member, and no client can be revoked here, because %s. If authentication is on, `+
				`run "troupectl user delete NAME". Otherwise follow "Certificates" in docs/from-etcd.md`, name, lacksKey)
		}
	}
	if err := d.CheckRevoking(names...); err != nil {
		return err
	}
	for _, name := range names {
		if _, err := d.Revoke(name); err != nil {
			return err
		}
	}
	r := result{Summary: "Took " + strings.Join(names, ", ") + " out of the directory.",
		Certificates: []clusterdir.Certificate{}, Apply: withDir(d, "troupectl apply")}
	if len(d.FromEtcd.Sections) > 0 {
		r.Warnings = []string{"NO CERTIFICATE WAS REVOKED, because " + lacksKey + ". Whoever has a removed member's key " +
			`can still connect. See "Certificates" in docs/from-etcd.md`}
	}
	return o.printFromEtcd(r, "removes them from the cluster")
}

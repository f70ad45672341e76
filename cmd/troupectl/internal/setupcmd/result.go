package setupcmd

import (
	"fmt"
	"io"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/cli"
	"troupe/cmd/troupectl/internal/clusterdir"
)

// result is the output of init and of each cert subcommand.
type result struct {
	Summary      string                   `json:"summary,omitempty"`
	Certificates []clusterdir.Certificate `json:"certificates"`
	// Apply is the `troupectl apply` command line that performs Steps on the hosts automatically.
	Apply    string   `json:"apply,omitempty"`
	Steps    []step   `json:"steps,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// incomplete is an error with which the command exits after printing its result. It is set if the command has made its
	// change, but that change may not achieve its purpose.
	incomplete error
}

// offering returns r with Apply set, if any of its steps runs on a host. flags is appended to the apply command.
func (r result) offering(d *clusterdir.Dir, flags string) result {
	if slices.ContainsFunc(r.Steps, func(s step) bool { return len(s.On) > 0 }) {
		r.Apply = withDir(d, "troupectl apply"+flags)
	}
	return r
}

func (o *options) print(d *clusterdir.Dir, r result) error {
	for _, c := range d.Certificates() {
		if c.Kind == clusterdir.CA && daysLeft(c) < o.days {
			r.Warnings = append(r.Warnings, fmt.Sprintf("%s and all its certificates end on %s; "+
				`see "Rotate a CA" in docs/security.md`, c.Name, c.Expires.Format(time.DateOnly)))
		}
	}
	err := cli.Print(o.env, r, r.write)
	for _, warning := range r.Warnings {
		fmt.Fprintln(o.env.Err, "Warning:", warning)
	}
	return err
}

func (r result) write(w io.Writer) {
	if r.Summary != "" {
		fmt.Fprintf(w, "%s\n\n", cli.Text(r.Summary))
	}
	rows := [][]string{{"NAME", "KIND", "EXPIRES", "STATE", "ADDRESSES"}}
	for _, c := range r.Certificates {
		rows = append(rows, []string{c.Name, kind(c), c.Expires.Format(time.DateOnly), state(c),
			strings.Join(c.Hosts, ",")})
	}
	cli.Table(w, rows)
	if r.Apply != "" {
		fmt.Fprintf(w, "\n\"%s\" brings this to the hosts over ssh (docs/apply.md). Or take the steps yourself:\n",
			cli.Text(r.Apply))
	}
	for i, s := range r.Steps {
		where := ""
		if len(s.On) > 0 {
			where = "On " + strings.Join(s.On, ", ") + ": "
		}
		fmt.Fprintf(w, "\nStep %d. %s%s\n", i+1, where, cli.Text(s.Text))
		for _, command := range s.Commands {
			fmt.Fprintln(w, "    "+cli.Text(command))
		}
	}
}

func kind(c clusterdir.Certificate) string {
	if c.NoUser {
		return "no-user"
	}
	return string(c.Kind)
}

func daysLeft(c clusterdir.Certificate) int {
	return int(math.Round(time.Until(c.Expires).Hours() / 24))
}

func state(c clusterdir.Certificate) string {
	switch {
	case c.Revoked:
		return "revoked"
	case time.Now().After(c.Expires):
		return "expired"
	case daysLeft(c) <= 1:
		return "about to expire"
	}
	return fmt.Sprint(daysLeft(c), " days left")
}

// keyWarnings returns a warning for each renewed client whose private key is not in the cluster directory. A renewal
// keeps the old key, so it does not help a client whose key is lost.
func keyWarnings(d *clusterdir.Dir, renewed []clusterdir.Certificate) (warnings []string) {
	for _, c := range renewed {
		if c.Kind == clusterdir.Client && d.LacksKey(c) {
			warnings = append(warnings, fmt.Sprintf("%s has no key; if no copy is left, run %s and then %s",
				d.ClientFolder(c.Name), certCommand(d, "revoke "+c.Name), reissueCommand(d, c)))
		}
	}
	return warnings
}

func memberWarnings(d *clusterdir.Dir) (warnings []string) {
	if n := len(d.Members); n%2 == 0 {
		warnings = append(warnings,
			fmt.Sprintf("%d members are an even number, and survive no more failures than %d", n, n-1))
	}
	for _, c := range d.Held() {
		i := slices.IndexFunc(d.Members, func(peer clusterdir.Member) bool { return !mayCall(c.Hosts, peer.Host) })
		if c.Kind == clusterdir.Peer && i >= 0 {
			warnings = append(warnings, fmt.Sprintf("%s has no address from which to call %s, which uses the other IP "+
				"version; add one with %s", c.Name, d.Members[i].Name, certCommand(d, "renew "+c.Name+" --add-address IP")))
		}
	}
	for i, m := range d.Members {
		sameMachine := func(other clusterdir.Member) bool { return other.Host == m.Host || m.Loopback() }
		if !d.Local && slices.ContainsFunc(d.Members[:i], sameMachine) {
			return append(warnings, "several members are on one machine, but each expects "+clusterdir.ConfigDir+" and "+
				clusterdir.DataDir+" for itself; change their paths, or use init with --local")
		}
	}
	return warnings
}

// mayCall reports whether one of hosts has the same IP version as peer, and so can be the source address of a
// connection to it. A DNS name is assumed to match, because it may resolve to either version.
func mayCall(hosts []string, peer string) bool {
	to, err := netip.ParseAddr(peer)
	return err != nil || slices.ContainsFunc(hosts, func(host string) bool {
		from, err := netip.ParseAddr(host)
		return err != nil || from.Is4() == to.Is4()
	})
}

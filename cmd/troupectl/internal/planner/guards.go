package planner

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// guard identifies a safety rule, which never produces a step but only forbids steps. The property test switches off
// each guard in turn, and requires that something then goes wrong. That shows that each guard is needed.
type guard uint32

const (
	guardBusy guard = 1 << iota
	guardMajority
	guardForeign
	guardSplit
	guardStranger
	guardNewlyRevoked
	guardWithhold
	guardUnknownFile
	guardEdits
	guardUnmanaged
	guardFixedKeys
	guardSkip
	guardBackupDir
	guardBackup
	guardBootstrapped
	guardInitialMembers
	guardLostData
	guardUnlistedData
	guardRefused
	guardRestartQuorum
	guardRemovalQuorum
	guardHalfRestored
	guardRepeat
	guardBump
	guardReplaced
	guardMoveQuorum
	guardHalt
	guardDowngrade
	guardWayBack
	guardsEnd
)

func (w World) on(g guard) bool { return w.off&g == 0 }

// level limits which kinds of steps apply may take, from none (allowNothing) to all (allowAll). Each problem that the
// planner finds lowers the level only as far as necessary. For example, an edited troupe.yaml on m1 must not keep apply
// from delivering a revocation to m2.
type level uint8

const (
	// allowNothing forbids all steps. It applies while another administrator's run holds the lock on a host.
	allowNothing level = iota
	// allowCertificates allows only the delivery of certificates and revocation lists.
	allowCertificates
	// allowRepairs also allows starting members and removing revoked members. It requires that this copy of the cluster
	// directory is the newest.
	allowRepairs
	// allowAll allows all steps. It requires that the cluster directory describes all hosts correctly.
	allowAll
)

// fixedKeys are the settings that locate a member's data and addresses, and that apply never changes. A member that
// started with other values would no longer find its data, or be found by its peers.
var fixedKeys = []string{
	"data-dir", "wal-dir", "initial-advertise-peer-urls", "listen-peer-urls", "advertise-client-urls",
}

// olderCopy returns the advice for hosts that have something that the cluster directory does not know.
func (w World) olderCopy() string {
	const useNewest = "If this is an older copy of the directory, use the newest"
	if w.Directory.Etcd != (Origin{}) { // such a directory cannot adopt
		return useNewest + `. If the members have changed while they ran etcd, run ` +
			`"troupectl init --from-etcd HOST" again, with a new directory`
	}
	return useNewest + "; if that is lost, add --adopt"
}

// Edit describes a troupe.yaml with settings that did not come from the cluster directory.
type Edit struct {
	Name string
	// InFolder is true if the edited file is in the member's folder of the cluster directory, and false if it is on the
	// member's host.
	InFolder bool
	// Settings contains the edited file's values where they differ from the wanted settings. A key that the file lacks has
	// the value null.
	Settings Settings
}

// refuse records a problem, and lowers the pass's level to allowed if it is higher.
func (p *pass) refuse(allowed level, problem string) {
	p.level = min(p.level, allowed)
	if !slices.Contains(p.Problems, problem) {
		p.Problems = append(p.Problems, problem)
	}
}

// note records a problem without lowering the level, so that all other steps can still run.
func (p *pass) note(problem string) { p.refuse(allowAll, problem) }

// wait records an event that may still happen without any step. Only the first such event is kept.
func (p *pass) wait(event string) { p.Waiting = cmp.Or(p.Waiting, event) }

// survey checks the guards that concern more than one kind of step. It records their problems, and lowers the level
// accordingly.
func (p *pass) survey() {
	p.checkLocks()
	p.checkWayBack()
	if p.Directory.WrongKeys != "" {
		p.note(p.Directory.WrongKeys)
	}
	if p.Cluster.Split != "" && !p.restoring && p.on(guardSplit) {
		p.refuse(allowCertificates,
			fmt.Sprintf(`the members belong to different clusters: %s. "troupectl doctor" shows the way out`,
				p.Cluster.Split))
	}
	for _, h := range p.Hosts {
		if h.listed() && !p.hasEntry(h) && !p.leaving(h) && p.on(guardStranger) {
			p.refuse(allowCertificates,
				fmt.Sprintf(`the cluster has a member %s at %s, which the directory neither lists nor newly `+
					`revokes. %s. If it should go, run "troupectl member remove %x"`,
					cmp.Or(h.Entry.Name, "without a name"), h.Entry.PeerURL, p.olderCopy(), h.Entry.ID))
		}
		p.checkEtcd(h)
		if h.wanted() {
			p.checkHost(h)
			p.checkFolder(h)
			p.reportChecks(h)
		}
		if p.restoring {
			p.checkWholeCluster(h)
		}
		next := cmp.Or(p.Flags.Package, h.Version)
		for _, version := range []string{h.Version, h.Replaced} {
			if h.listed() && h.Data && skips(version, next) && !p.restoring && p.on(guardSkip) {
				p.refuse(allowRepairs, fmt.Sprintf("%s has troupe %s, and %s would skip a release; apply each release in turn",
					h.Name(), version, next))
			}
		}
	}
}

// checkLocks keeps two administrators from changing the cluster at the same time. A run of apply takes a lock on each
// host that it reaches. If another run holds the lock on any host, no step is allowed. Each administrator may reach
// only some of the hosts, so a run must also hold the locks of a majority to do more than deliver certificates.
func (p *pass) checkLocks() {
	for _, h := range p.Hosts {
		switch {
		case h.Access == Busy && p.on(guardBusy):
			p.refuse(allowNothing, fmt.Sprintf("%s: %s", h.Name(), h.Fault))
		case h.Access == Duplicate:
			p.refuse(allowRepairs, h.Name()+": "+h.Fault)
		case h.wanted() && !h.reachable():
			p.note(fmt.Sprintf("%s: %s", h.Name(), h.Fault))
		}
	}
	counts := Host.wanted
	if p.Cluster.Quorum && !p.restoring {
		counts = Host.votes
	}
	locked := p.count(func(h Host) bool { return counts(h) && h.reachable() })
	if locked < majority(p.count(counts)) && p.on(guardMajority) && p.level > allowNothing {
		p.refuse(allowCertificates,
			"without ssh to most of the members' hosts, only certificates and revocations are delivered")
	}
}

func (p *pass) checkHost(h Host) {
	switch p.ownership(h) {
	case unseen:
		return
	case foreign:
		p.refuseForeign(h)
		return
	case bare, ours:
		p.checkFiles(h)
		p.checkSettings(h)
		p.checkForced(h)
	case retired: // apply will rename this host's files, so they need no check
	}
	p.checkQuota(h)
}

// refuseForeign records the problem that h has the files of another cluster or member. The usual advice is to move
// those files away. If the host has the wanted member's name and key and only its initial-cluster-token differs, as
// after a restore by hand, the advice is to correct the token instead.
func (p *pass) refuseForeign(h Host) {
	name := cmp.Or(h.Config.Settings["name"], "default")
	token := cmp.Or(h.Config.Settings["initial-cluster-token"], "etcd-cluster")
	if key := h.Want.Files[PeerKey].Digest; key != "" && key == h.Files[PeerKey].Digest && name == `"`+h.Want.Name+`"` {
		p.refuse(allowRepairs,
			fmt.Sprintf("%s: %s has this member's key, but the token %s. If all members have that one, put it "+
				"into ca/cluster.json. Otherwise correct it in troupe.yaml, which needs no restart", h.Name(), h.Address, token))
		return
	}
	p.refuse(allowRepairs,
		fmt.Sprintf("%s: %s has the settings or the data of another cluster or member, with the name %s and "+
			"the token %s. Check the address. To use this host, stop its service, and move /etc/troupe and its data aside",
			h.Name(), h.Address, name, token))
}

func (p *pass) checkFiles(h Host) {
	for _, name := range p.unknown(h, h.Want.Files) {
		if h.Files[name].Issuer != "" {
			p.refuse(allowCertificates, fmt.Sprintf("the hosts have revocations that the directory lacks. %s", p.olderCopy()))
			continue
		}
		place := FolderPlace(h.Name())
		if name == BucketKeys {
			place += " and to the top of the directory, whose copy counts first"
		}
		p.refuse(allowRepairs,
			fmt.Sprintf("%s: /etc/troupe/%s on %s is not from this directory. To keep it, copy it to %s; to "+
				"replace it, move it away. %s", h.Name(), name, h.Address, place, p.olderCopy()))
	}
}

func (p *pass) checkSettings(h Host) {
	has := h.Config.Settings
	// The values of these keys that apply supports are parsed into BootstrapSettings. So a value that remains in Settings
	// is one that apply cannot manage.
	for _, key := range []string{"initial-cluster-state", "learner-role"} {
		if has[key] != "" && p.on(guardUnmanaged) {
			p.refuse(allowCertificates,
				fmt.Sprintf("%s has %s: %s, so apply only delivers certificates to this cluster; follow the steps "+
					"that cert prints", h.Name(), key, has[key]))
			return
		}
	}
	if p.edited(h.Config, h.Want.Settings, h.Address) && !p.Flags.Overwrite {
		p.refuseEdit(h, h.Config, false)
		return
	}
	for _, key := range fixedKeys {
		if has != nil && h.Data && has[key] != h.Want.Settings[key] && p.on(guardFixedKeys) {
			p.refuse(allowRepairs,
				fmt.Sprintf("%s has %s: %s, which apply does not change; put that line into settings-%s.yaml, or "+
					"replace the member", h.Name(), key, cmp.Or(has[key], "null"), h.Name()))
		}
	}
}

// checkForced forbids all starts while a stopped member has force-new-cluster in its settings, except during a restore.
// Starting that member would remove all other members. Starting the other members could bring back the old cluster that
// the forced member has replaced.
func (p *pass) checkForced(h Host) {
	if h.stopped() && h.Config.Settings.word("force-new-cluster") == "true" && !p.restoring {
		p.refuse(allowCertificates,
			fmt.Sprintf("%s has force-new-cluster in /etc/troupe/troupe.yaml on %s, so apply starts no member. "+
				"Remove that line; if this member is to remove all others, start it yourself first", h.Name(), h.Address))
	}
}

// checkQuota refuses a quota that is not larger than the largest database, if the quota of h is being lowered or h is a
// new member. The first member that started with such a quota would stop the writes of the whole cluster. It would
// still be ready, so apply would not notice. A restore skips this check.
func (p *pass) checkQuota(h Host) {
	next := quota(h.Want.Settings)
	lowered := h.Config.Settings != nil && next < quota(h.Config.Settings)
	hasRun := h.Data || p.hasEntry(h) && h.Entry.Started
	joins := !hasRun || p.ownership(h) == retired
	if (lowered || joins) && next <= p.Cluster.Size && !p.restoring {
		p.refuse(allowRepairs,
			fmt.Sprintf("%s would get a quota-backend-bytes of %d, which stops all writes, because a database "+
				"has %d bytes. Raise it, or compact and defragment first", h.Name(), next, p.Cluster.Size))
	}
}

// quota returns the limit of a member's database, in bytes.
func quota(s Settings) int64 {
	const quotaBytesDefault = 2 << 30
	limit, valid := s.Quota()
	if !valid || limit < 0 { // an invalid value is already reported in Member.Mistakes
		return math.MaxInt64
	}
	return cmp.Or(limit, quotaBytesDefault)
}

// checkFolder refuses changes if somebody has edited troupe.yaml in the member's folder of the cluster directory,
// unless --overwrite is set.
//
// A cluster directory from an earlier release has no record of what was written to the folder, so an edit cannot be
// recognized there. In that case, only the file on the host is checked, and the folder's file is later replaced, with a
// copy kept. The exception is a reachable host that does not have the member's files yet. Any difference in its folder
// counts as an edit.
func (p *pass) checkFolder(h Host) {
	place := FolderPlace(h.Want.Name)
	recorded := len(p.Directory.Record.Known[place]) > 0
	undelivered := h.reachable() && !p.own(h)
	if (recorded || undelivered) && p.edited(h.Want.Folder, h.Want.Settings, place) && !p.Flags.Overwrite {
		p.refuseEdit(h, h.Want.Folder, true)
	}
}

func (p *pass) refuseEdit(h Host, c Config, inFolder bool) {
	file := "/etc/troupe/troupe.yaml on " + h.Address
	if inFolder {
		file = FolderPlace(h.Want.Name) + "/troupe.yaml"
	}
	if c.Broken != "" {
		p.refuse(allowRepairs, fmt.Sprintf("%s: %s cannot be read: %s. Correct it, or add --overwrite", h.Name(), file,
			c.Broken))
		return
	}
	edit := Edit{Name: h.Want.Name, InFolder: inFolder, Settings: Settings{}}
	for _, key := range c.Settings.changes(h.Want.Settings) {
		edit.Settings[key] = cmp.Or(c.Settings[key], "null")
	}
	p.Edits = append(p.Edits, edit)
	p.refuse(allowRepairs, fmt.Sprintf("%s: %s has settings that this directory did not write: %s", h.Name(), file,
		strings.Join(slices.Sorted(maps.Keys(edit.Settings)), ", ")))
}

// equipped reports whether everything is there for a first start of the member on h: its private keys, the files that
// its settings need, a troupe package, and a host with the expected systemd unit and free ports (see Host.fit). It
// records a problem if a file or the package is missing.
func (p *pass) equipped(h Host) bool {
	for _, key := range []string{PeerKey, ServerKey} {
		if h.Want.Files[key].Digest == "" && (h.Files[key].Digest == "" || p.ownership(h) == retired) {
			p.note(fmt.Sprintf(`%s has no %s, neither in its folder nor on its host; get a new one with "troupectl cert revoke `+
				`%s" and "troupectl cert member NAME=HOST"`, h.Name(), key, h.Name()))
			return false
		}
	}
	for _, name := range h.Want.Needs {
		if h.Want.Files[name].Digest == "" && (h.Files[name].Digest == "" || p.ownership(h) == retired) {
			p.note(fmt.Sprintf("%s needs %s, which its settings name. Issue it with your own CA, and put it into %s",
				h.Name(), name, FolderPlace(h.Name())))
			return false
		}
	}
	if h.Version == "" && p.Flags.Package == "" {
		p.note(fmt.Sprintf("%s: troupe is not installed on %s; add --package FILE.deb", h.Name(), h.Address))
		return false
	}
	return h.fit()
}

// allEquipped reports whether the host of every wanted member is reachable and equipped for a first start.
func (p *pass) allEquipped() bool {
	return p.count(func(h Host) bool { return h.wanted() && (!h.reachable() || !p.equipped(h)) }) == 0
}

// othersKeepQuorum reports whether the ready voters other than h are a majority of all voters.
func (p *pass) othersKeepQuorum(h Host) bool {
	ready := p.count(func(o Host) bool { return o.votes() && o.ready() && o.Address != h.Address })
	return ready >= majority(p.count(Host.votes))
}

// othersReady reports whether all voters other than h are ready. If one is not, it records as a problem that a step has
// to wait for that voter. held names the step in that message, such as "the restart of m1".
func (p *pass) othersReady(h Host, held string) bool {
	for _, o := range p.Hosts {
		if o.votes() && !o.ready() && o.Address != h.Address {
			p.note(fmt.Sprintf(`%s waits until %s is ready. If that is lost, run "troupectl cert revoke %s"`,
				held, o.Name(), o.Name()))
			return false
		}
	}
	return true
}

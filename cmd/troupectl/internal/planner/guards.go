package planner

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// guard names a rule that only forbids. The property test switches each off, and demands a failure.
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

// level is how much the facts allow. A problem lowers it only as far as needed, so that an edit on m1 does not keep a
// revocation from m2.
type level uint8

const (
	// allowNothing is for a second administrator.
	allowNothing level = iota
	// allowCertificates delivers certificates and revocation lists.
	allowCertificates
	// allowRepairs also starts members, and removes revoked ones. It needs the directory to be the cluster's newest.
	allowRepairs
	// allowAll is everything. It needs the directory to describe all hosts.
	allowAll
)

// fixedKeys say where a member is. A member that starts with others has lost its data or its peers.
var fixedKeys = []string{
	"data-dir", "wal-dir", "initial-advertise-peer-urls", "listen-peer-urls", "advertise-client-urls",
}

const olderCopy = "If this is an older copy of the directory, use the newest; if that is lost, add --adopt"

// Edit is a troupe.yaml that somebody else has written.
type Edit struct {
	Name string
	// InFolder means that the file is the one in the member's folder, and not on its host.
	InFolder bool
	// Settings has the file's values where they differ from the directory's. A key that it lacks is null.
	Settings Settings
}

// refuse notes a problem, and lowers the level to the most that it allows.
func (p *pass) refuse(allowed level, problem string) {
	p.level = min(p.level, allowed)
	if !slices.Contains(p.Problems, problem) {
		p.Problems = append(p.Problems, problem)
	}
}

// note is refuse for a problem that keeps no other step from running.
func (p *pass) note(problem string) { p.refuse(allowAll, problem) }

// wait notes the first thing that may still happen by itself.
func (p *pass) wait(event string) { p.Waiting = cmp.Or(p.Waiting, event) }

// survey applies the guards that concern more than one step.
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
					cmp.Or(h.Entry.Name, "without a name"), h.Entry.PeerURL, olderCopy, h.Entry.ID))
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

// checkLocks keeps two administrators apart, also if each reaches only some of the hosts.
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
	case retired: // its files are moved aside
	}
	p.checkQuota(h)
}

// refuseForeign does not send away the data of a member that only has another token, as after a restore by hand.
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
			p.refuse(allowCertificates, fmt.Sprintf("the hosts have revocations that the directory lacks. %s", olderCopy))
			continue
		}
		place := FolderPlace(h.Name())
		if name == BucketKeys {
			place += " and to the top of the directory, whose copy counts first"
		}
		p.refuse(allowRepairs,
			fmt.Sprintf("%s: /etc/troupe/%s on %s is not from this directory. To keep it, copy it to %s; to "+
				"replace it, move it away. %s", h.Name(), name, h.Address, place, olderCopy))
	}
}

func (p *pass) checkSettings(h Host) {
	has := h.Config.Settings
	// BootstrapSettings has the values that apply handles.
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

// checkForced starts nobody while a stopped member has force-new-cluster. Its own start would remove the others, and
// theirs may bring back the cluster that it has replaced.
func (p *pass) checkForced(h Host) {
	if h.stopped() && h.Config.Settings.word("force-new-cluster") == "true" && !p.restoring {
		p.refuse(allowCertificates,
			fmt.Sprintf("%s has force-new-cluster in /etc/troupe/troupe.yaml on %s, so apply starts no member. "+
				"Remove that line; if this member is to remove all others, start it yourself first", h.Name(), h.Address))
	}
}

// checkQuota refuses a quota at or below the size of the data, if the quota is lowered or the member is new. The first
// member that starts with that quota would stop the writes of all, and be ready nevertheless.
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
	if !valid || limit < 0 { // what is no number is among the member's Mistakes
		return math.MaxInt64
	}
	return cmp.Or(limit, quotaBytesDefault)
}

// checkFolder finds an edit in a member's folder. An earlier release has recorded nothing, so there the host's file
// counts, and the folder's is replaced with a copy kept.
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

// equipped reports whether the host is fit for a member's first start, and there are a program and keys.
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

// allEquipped reports whether every member's host answers, and is equipped.
func (p *pass) allEquipped() bool {
	return p.count(func(h Host) bool { return h.wanted() && (!h.reachable() || !p.equipped(h)) }) == 0
}

// othersKeepQuorum reports whether the ready voters are a majority without this one.
func (p *pass) othersKeepQuorum(h Host) bool {
	ready := p.count(func(o Host) bool { return o.votes() && o.ready() && o.Address != h.Address })
	return ready >= majority(p.count(Host.votes))
}

// othersReady reports whether all other voters are ready, and otherwise says what has to wait.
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

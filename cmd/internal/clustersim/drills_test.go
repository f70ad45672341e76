package clustersim

import (
	"bytes"
	"context"
	"io"
	"maps"
	"strings"
	"time"

	"troupe/cmd/internal/backup/continuous"
)

// drill is a cluster of one that restores the archive at home, and keeps its --backup-url.
type drill struct {
	machine *member
	// tokenSuffix is empty if it has the token of its original too.
	tokenSuffix string
	// twin says that the archive takes it for a member of its original, as it does one with the same flags.
	twin bool
}

func (w *world) isDrill(m *member) bool { return w.accidents != nil && w.accidents.drill.machine == m }

// practiseRestore runs a drill if a machine is left. In half of the cases the original is down meanwhile, so that its
// archive stands still as it would after a loss.
func (w *world) practiseRestore() {
	home, d := w.accidents.home, &w.accidents.drill
	if d.machine == nil && len(w.members) == membersMax {
		return
	} else if d.machine == nil {
		d.machine = w.addMachine()
	}
	m := d.machine
	w.takeDirectory(m)
	m.retired = false
	m.mountPoint = w.volume(home[0])
	d.tokenSuffix = []string{"", "-drill"}[w.random.IntN(2)]
	d.twin = d.tokenSuffix == "" && w.oneIn(2) && w.eventually(10*time.Second, func() bool { return w.serveAsOne(home) })
	if d.twin {
		w.practiseAsTwin(m)
		return
	}
	event := "drill beside its original"
	if w.oneIn(2) {
		event = "drill while its original is down"
		for _, original := range home {
			original.process.exit(false, 15*time.Second)
		}
	}
	w.start(m)
	if w.eventually(15*time.Second, func() bool { return m.process.serving }) {
		w.note(event, m)
		w.sleep(w.upTo(3 * time.Second))
		m.process.exit(false, w.upTo(time.Second))
		w.sleep(w.upTo(3 * time.Second))
	}
	m.retired = true
	m.process.exit(false, 0)
}

// practiseAsTwin leaves the drill running, and lets it restart, while its original first writes and then falls silent.
func (w *world) practiseAsTwin(m *member) {
	a := continuous.Backup{Store: m.mountPoint}
	recordDrill := func(fingerprint string) (recorded bool) {
		check(a.UpdateOwner(context.Background(), nil, func(o *continuous.Owner) (bool, error) {
			if recorded = o.Members != nil; recorded {
				o.Members[m.Name] = fingerprint
			}
			return recorded, nil
		}))
		return recorded
	}
	ends := func() map[string]uint64 {
		names := must(a.ChainNames(context.Background()))
		return continuous.LastSegments(must(a.Heads(context.Background(), names)))
	}
	grows := func() bool {
		before := ends()
		return w.eventually(15*time.Second, func() bool { return !maps.Equal(ends(), before) })
	}
	waits := func() bool {
		text, err := m.disk.Open(dataDir + "/member/backup-wait")
		return err == nil && bytes.Contains(must(io.ReadAll(io.NewSectionReader(text, 0, 1<<16))), []byte(`"heads"`))
	}
	if grows() && recordDrill(continuous.Fingerprint(w.cfg.InitialClusterToken, m.PeerURLs)) {
		w.start(m)
		if w.eventually(20*time.Second, waits) && grows() {
			w.note("drill with the flags of its original", m)
			silence := continuous.Silence(w.cfg.Archive.FlushInterval) + 20*time.Second
			for _, original := range w.accidents.home {
				original.process.exit(false, silence)
			}
			m.process.exit(w.oneIn(2), w.upTo(time.Second))
			w.sleep(silence)
		}
		recordDrill("gone")
	}
	m.retired = true
	if m.process != nil {
		m.process.exit(false, 0)
	}
}

// ownerSilence shortens the wait of a real restore in two runs of three, so that later accidents meet its chain.
func (p *process) ownerSilence(flush time.Duration) time.Duration {
	if p.w.isDrill(p.member) || p.w.accidents.waitsInFull {
		return continuous.Silence(flush)
	}
	return flush
}

func (p *process) checkDrillCreated(name string) {
	if p.w.isDrill(p.member) && name != continuous.MarkerName {
		p.w.fail(drillHarmless, "%s has stored %s", p.Name, name)
	}
}

// checkDrillStopsNobody takes the reason of an exit.
func (p *process) checkDrillStopsNobody(err error) {
	if err == nil || !strings.Contains(err.Error(), "does not serve its data") {
		return
	}
	if p.w.isDrill(p.member) {
		if p.w.accidents.drill.twin {
			return
		}
		p.w.fail(drillHarmless, "%s refuses its own data: %v", p.Name, err)
	}
	for _, h := range p.w.accidents.timelines {
		if p.w.isDrill(h.list[0]) && strings.Contains(err.Error(), h.id.String()) {
			p.w.fail(drillHarmless, "%s stops: %v", p.Name, err)
		}
	}
}

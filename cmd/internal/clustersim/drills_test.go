package clustersim

import (
	"strings"
	"time"

	"troupe/cmd/internal/backup/archive"
)

// drill is a cluster of one that restores the archive at home, and keeps its --backup-url.
type drill struct {
	machine *member
	// tokenSuffix is empty if it has the token of its original too.
	tokenSuffix string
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

func (p *process) checkDrillCreated(name string) {
	if p.w.isDrill(p.member) && name != archive.MarkerName {
		p.w.fail(drillHarmless, "%s has stored %s", p.Name, name)
	}
}

// checkDrillStopsNobody takes the reason of an exit.
func (p *process) checkDrillStopsNobody(err error) {
	if err == nil || !strings.Contains(err.Error(), "does not serve its data") {
		return
	}
	if p.w.isDrill(p.member) {
		p.w.fail(drillHarmless, "%s refuses its own data: %v", p.Name, err)
	}
	for _, h := range p.w.accidents.histories {
		if p.w.isDrill(h.list[0]) && strings.Contains(err.Error(), h.id.String()) {
			p.w.fail(drillHarmless, "%s stops: %v", p.Name, err)
		}
	}
}

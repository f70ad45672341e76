package mirror

import (
	"fmt"
	"io"
	"strings"
	"time"

	"troupe/cmd/troupectl/internal/cli"
)

const (
	// reportInterval is the time between two printed lines about the same state or the same outage.
	reportInterval = 30 * time.Second
	redrawInterval = 100 * time.Millisecond
	// busyKeyLagMin is the lag from which the mirror recommends --coalesce.
	busyKeyLagMin = 3 * time.Second
)

type state string

const (
	stateComparing state = "comparing"
	stateCompared  state = "compared"
	stateFollowing state = "following"
	stateWaiting   state = "waiting"
	stateStopped   state = "stopped"
)

// statusLine is the periodic report.
type statusLine struct {
	State        state `json:"state"`
	Revision     int64 `json:"revision"`
	LagRevisions int64 `json:"lag_revisions"`
	LagSeconds   int64 `json:"lag_seconds"`
	// Written counts the puts and deletions since the start.
	Written int64 `json:"written"`
	// Compared and Keys show a comparison's progress: how many keys it has compared, and how many there are.
	Compared int64 `json:"compared,omitempty"`
	Keys     int64 `json:"keys,omitempty"`
}

func (s statusLine) String() string {
	if s.State == stateComparing {
		return fmt.Sprintf("comparing: %d of %d keys, %d changes written", s.Compared, s.Keys, s.Written)
	}
	return fmt.Sprintf("%s: at revision %d, behind by %d revisions and %d s, %d changes written",
		s.State, s.Revision, s.LagRevisions, s.LagSeconds, s.Written)
}

// difference is the result of a comparison. In a dry run, it counts what a real run would do.
type difference struct {
	State       state `json:"state"`
	Revision    int64 `json:"revision"`
	Keys        int64 `json:"keys"`
	Created     int64 `json:"created"`
	Overwritten int64 `json:"overwritten"`
	Deleted     int64 `json:"deleted"`
	Extra       int64 `json:"extra"`
	DryRun      bool  `json:"dry_run"`
	// DeletionsLost is true if some of the Extra keys may be copies of keys that the source has deleted, because the
	// source has compacted those deletions.
	DeletionsLost bool `json:"deletions_lost,omitempty"`
	// doubt is the reason to suspect that the source has lost keys, if there is one. No extra key is then deleted merely
	// because it came from the source.
	doubt sourceDoubt
}

// plannedKey is a line of a dry run's output, with what a real run would do to one key.
type plannedKey struct {
	Key    []byte `json:"key"`
	Action action `json:"action"`
}

type outage struct{ began, reported time.Time }

// reporter prints the progress to standard output, and problems to standard error. On a terminal, it also shows a
// status line that is updated in place.
type reporter struct {
	env      *cli.Env
	bar      cli.ProgressBar
	position *position
	written  int64
	outages  map[side]*outage

	last                    state
	printed, drawn, advised time.Time
}

func newReporter(e *cli.Env, p *position) *reporter {
	return &reporter{
		env: e, bar: cli.NewProgressBar(e.Err), position: p, outages: map[side]*outage{}, printed: time.Now(),
	}
}

func (r *reporter) warn(text string) {
	r.bar.Clear()
	fmt.Fprintln(r.env.Err, "Warning:", cli.Lines(text))
}

// overridden reports why the mirror would have stopped without --overwrite or --dry-run.
func (r *reporter) overridden(reason error, overwrites bool) {
	text, _, _ := strings.Cut(reason.Error(), "\n")
	if overwrites {
		r.warn("--overwrite overrides this: " + text)
	} else {
		r.warn("a real run needs --overwrite: " + text)
	}
}

func (r *reporter) outage(s side, cause string) {
	switch o := r.outages[s]; {
	case o == nil:
		r.outages[s] = &outage{began: time.Now(), reported: time.Now()}
		r.warn(fmt.Sprintf("waiting for the %s: %s", s, cause))
	case time.Since(o.reported) >= reportInterval:
		o.reported = time.Now()
		r.warn(fmt.Sprintf("still waiting for the %s after %s: %s", s, time.Since(o.began).Round(time.Second), cause))
	}
}

func (r *reporter) available(s side) {
	if o := r.outages[s]; o != nil {
		delete(r.outages, s)
		r.bar.Clear()
		fmt.Fprintf(r.env.Err, "The %s is back after %s\n", s, time.Since(o.began).Round(100*time.Millisecond))
	}
}

// busyKey recommends --coalesce if the mirror lags. It is called when repeated changes of one key each cost a round
// trip to the destination.
func (r *reporter) busyKey() {
	now := time.Now()
	if lag := r.position.lag(now); lag >= busyKeyLagMin && now.Sub(r.advised) >= reportInterval {
		r.advised = now
		r.warn(fmt.Sprintf("the copy is %v behind, and each change of a busy key takes a transaction\n"+
			"  if watchers of the copy may skip values, add --coalesce", lag.Round(time.Second)))
	}
}

func (r *reporter) status(s state) error { return r.show(statusLine{State: s}) }

func (r *reporter) comparing(done, total int64) error {
	r.last = stateComparing // prevents a line for the new state, so a short comparison prints only its result
	return r.show(statusLine{State: stateComparing, Compared: done, Keys: total})
}

// show prints a status line if the state has changed, or if reportInterval has passed since the last line. Otherwise it
// only updates the terminal's live line.
func (r *reporter) show(line statusLine) error {
	now := time.Now()
	line.Revision = r.position.revision
	line.LagRevisions = r.position.sourceRevision() - line.Revision
	line.LagSeconds = int64(r.position.lag(now).Seconds())
	line.Written = r.written
	if line.State != r.last || now.Sub(r.printed) >= reportInterval {
		r.last = line.State
		r.printed = now
		r.bar.Clear()
		return cli.Print(r.env, line, func(w io.Writer) { fmt.Fprintln(w, line) })
	}
	if now.Sub(r.drawn) >= redrawInterval {
		r.drawn = now
		r.bar.Show(line.String())
	}
	return nil
}

func (r *reporter) planned(a action, key []byte) error {
	r.bar.Clear()
	return cli.Print(r.env, plannedKey{key, a}, func(w io.Writer) {
		fmt.Fprintf(w, "%-9s  %s\n", a, cli.Text(r.env.Bytes(key)))
	})
}

func (r *reporter) compared(d difference) error {
	r.last = stateCompared
	switch {
	case d.DeletionsLost && d.doubt != doubtNone:
		r.warn(fmt.Sprintf("the source has compacted changes that the copy lacked, and may have deleted or lost the keys "+
			"that only the destination has (%d): %s\n"+
			"  they stay, since the copy may be the only place that has them; --dry-run lists them", d.Extra, d.doubt))
	case d.DeletionsLost:
		r.warn(fmt.Sprintf("the source has compacted changes that the copy lacked, and may have deleted some of the keys "+
			"that only the destination has (%d)\n  they stay, since they may be somebody else's; --dry-run lists them", d.Extra))
	}
	r.bar.Clear()
	return cli.Print(r.env, d, func(w io.Writer) {
		format := "compared: %d keys at revision %d, %d created, %d overwritten, %d deleted"
		if d.DryRun {
			format = "dry run: %d keys at revision %d, %d to create, %d to overwrite, %d to delete"
		}
		fmt.Fprintf(w, format, d.Keys, d.Revision, d.Created, d.Overwritten, d.Deleted)
		if d.Extra > 0 {
			fmt.Fprintf(w, ", %d only in the destination (--prune deletes them)", d.Extra)
		}
		fmt.Fprintln(w)
	})
}

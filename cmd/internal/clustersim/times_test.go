package clustersim

import "time"

const notesAreTrue invariant = "a member's notes give no revision a wrong time"

// revisionTimes has the moment at which any member first published each revision. It was committed by then.
type revisionTimes []time.Duration

// checkTimes runs after every turn, and looks at the member's oldest and newest notes twice a second.
func (p *process) checkTimes(revision int64) {
	w := p.w
	for int64(len(w.revisionTimes)) <= revision {
		w.revisionTimes = append(w.revisionTimes, w.now())
	}
	if p.troupe.Care == nil || w.now() < p.timesChecked+time.Second/2 {
		return
	}
	p.timesChecked = w.now()
	notes := p.troupe.Care.RevisionTimes()
	if len(notes) > 3 {
		notes = append(notes[:1], notes[len(notes)-2:]...)
	}
	for _, note := range notes {
		existed := w.now() - time.Duration(note.MinAgeMs)*time.Millisecond
		wasNewest := w.now() - time.Duration(note.NextMaxAgeMs)*time.Millisecond
		published := w.revisionTimes[note.Revision:]
		if published[0] > existed || len(published) > 1 && published[1] < wasNewest {
			w.fail(notesAreTrue, "%s has the note %v, but the revisions from there on appeared at %v", p.Name, note,
				published[:min(2, len(published))])
		}
		if existed < p.startedAt {
			w.count["time inherited"]++
		}
		if !p.leads() {
			w.count["follower has a time"]++
		}
	}
}

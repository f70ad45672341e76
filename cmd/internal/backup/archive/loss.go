package archive

import "time"

// Loss says that moments have vanished which a member has seen to be restorable, and which have not expired. A reader
// cannot find that out by itself, because an emptied store looks like a new one.
type Loss struct {
	// Until is the time of the last moment that is gone.
	Until time.Time `json:"until"`
	// Accepted is the moment of the last requested base that the member knew. A later one accepts this loss.
	Accepted Moment `json:"accepted,omitzero"`
}

// UnacceptedLoss returns the loss that the last segment in the chains records, unless a requested base has accepted it.
// The members may need a minute to notice that base.
func UnacceptedLoss(chains []*Chain) *Loss {
	last := LastWritten(chains)
	if last == nil || last.Head.Segment.Loss == nil {
		return nil
	}
	loss := last.Head.Segment.Loss
	for _, span := range last.Spans {
		for _, h := range span.Bases {
			if h.Base.Requested && h.Base.At.After(loss.Accepted) {
				return nil
			}
		}
	}
	return loss
}

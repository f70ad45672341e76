package actors_test

import (
	"testing"

	"troupe/actors"
)

func TestResizable_AppliesTheBoundOfTheMoment(t *testing.T) {
	s, bytes := newStage(t, 1), int64(1)
	policy := actors.Resizable(actors.Reject[*note](bound(100)), func() int64 { return bytes })
	ref := s.spawn(actors.Spec[*note]{Policy: policy})
	tell(t, ref, actors.Normal, asked(0, 0), nil)
	tell(t, ref, actors.Normal, asked(0, 1), actors.ErrFull)
	bytes = 1 << 20
	tell(t, ref, actors.Normal, asked(0, 1), nil)
	bytes = 2
	tell(t, ref, actors.Normal, asked(0, 2), actors.ErrFull)
	if lane := statsOf(t, s.sys, "actor").Lanes[0]; lane.Depth != 2 || lane.Bound.Bytes != bytes {
		t.Errorf("the lane is %+v", lane)
	}
}

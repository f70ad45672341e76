package changes

// Period is the range of revisions from First to Last, inclusive.
//
// When a user picks a period by time, going further back must never raise First, so that the longer period lists every
// key that the shorter period lists. Therefore a start time that is earlier than all recorded revision times gives
// First the value 1.
type Period struct{ First, Last int64 }

package changes

// Period is the revisions from First to Last. A longer period has a lower or equal First, and so lists every key that
// a shorter one does. For that, a period that begins before all known times begins at revision 1.
type Period struct{ First, Last int64 }

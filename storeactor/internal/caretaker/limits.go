package caretaker

import "time"

// Limits of the caretaker.
const (
	// revisionCompactionInterval is the time between two compactions that keep a number of revisions: etcd's.
	revisionCompactionInterval = 5 * time.Minute
	// periodicCompactionIntervalMax is the longest time between two compactions that keep a period: etcd's hour.
	periodicCompactionIntervalMax = time.Hour
	// notesPerInterval is how often the revision is noted in the time between two compactions: etcd's ten.
	notesPerInterval = 10
	// notesIntervalMin keeps a period of next to nothing from taking a processor.
	notesIntervalMin = 10 * time.Millisecond
	// notesMax bounds the notes: those of eleven years. A longer period is not watched to its end.
	notesMax = 1 << 20
	// marksPerPeriod keeps the retention file at about one block. It is written as often as a note is taken, within
	// marksPauseMin and marksPauseMax. A restart loses the time since the last write.
	marksPerPeriod = 100
	marksPauseMin  = time.Second
	marksPauseMax  = time.Minute

	// quotaBytesAdvised is the largest quota that is not warned of at start: etcd's.
	quotaBytesAdvised = 8 << 30
	// CareInterval is how often the caretaker looks at the quota.
	CareInterval = time.Second
	// quotaHighPercent of the quota are worth a warning; quotaLowPercent is where it is taken back, and where an alarm may
	// end. They lie apart, so that a file about as large as a mark does not fill the log.
	quotaHighPercent = 80
	quotaLowPercent  = 75
	// quotaHealPauseMin and QuotaHealPauseMax bound the pause between two attempts to end the alarm; it doubles.
	quotaHealPauseMin = time.Second
	QuotaHealPauseMax = 10 * time.Minute

	// quotaRaisesMax is how many requests of the quota to raise the alarm are known. One raises it and ends the others;
	// those before it are attempts that failed, of which each place that raises it makes one at a time.
	quotaRaisesMax = 64

	// defragCycles is through how many whole compaction cycles space must have been unused. A cycle lasts between
	// defragCycleMin and defragCycleMax, which is longer than the interval of a daily compaction.
	defragCycles   = 3
	defragCycleMin = time.Minute
	defragCycleMax = 25 * time.Hour
	// defragBytesMin is the least that is worth a defragmentation, unless the quota divided by defragQuotaDivisor is less.
	defragBytesMin     = 64 << 20
	defragQuotaDivisor = 20
	// defragNoSpacePercent of the file are worth a defragmentation under NOSPACE.
	defragNoSpacePercent = 10
	// defragRenewal is the interval of a running member's notices, and defragQuiet how long the others wait after one. So
	// several in a row may be lost, as in an election. Each member waits defragStagger longer than the one before it, so
	// that rivals who both backed off do not meet again.
	defragRenewal = 5 * time.Second
	defragQuiet   = 30 * time.Second
	defragStagger = 3 * time.Second
	// defragPauseMin is the pause after an attempt. It doubles with each failure, up to defragPauseMax.
	defragPauseMin = time.Minute
	defragPauseMax = time.Hour

	// recentTimesMax notes of the timeline cover an hour of constant writes. Of older ones, one is kept for each
	// oldTimesInterval, and oldTimesMax of those cover a day. Together they take 120 kB, and about 80 kB in a response.
	recentTimesMax   = 3600
	oldTimesInterval = time.Minute
	oldTimesMax      = 1440
	// clockStepMax is how far the wall clock may run ahead of the monotonic one between two looks.
	clockStepMax = time.Second

	// caretakerMessagesMax bounds its mailbox: its own timer and an answer to each thing that it has asked for,
	// of which there are five, and one message for each peer whose times it inherits.
	caretakerMessagesMax = 64
	caretakerBytesMax    = 64 << 10
)

func init() {
	if quotaLowPercent >= quotaHighPercent || quotaHealPauseMin >= QuotaHealPauseMax {
		panic("storeactor: the limits of the caretaker contradict each other")
	}
}

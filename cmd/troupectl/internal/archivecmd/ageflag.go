package archivecmd

import (
	"time"

	"troupe/cmd/internal/backup/replay"
)

// ageFlag is a duration flag that also takes days and weeks.
type ageFlag time.Duration

func (f *ageFlag) Type() string { return "duration" }

func (f *ageFlag) String() string {
	if *f == 0 {
		return "0" // the help then shows no default
	}
	return time.Duration(*f).String()
}

func (f *ageFlag) Set(text string) error {
	age, err := replay.ParseDuration(text)
	*f = ageFlag(age)
	return err
}

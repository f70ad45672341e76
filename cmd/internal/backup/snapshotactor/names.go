package snapshotactor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"troupe/cmd/internal/backup/snapshotfile"
)

// namesMax is how many of the member's past names are remembered. Beyond that, the oldest names are dropped.
const namesMax = 1000

// usedNames are the member names under which this data directory has saved backups. There can be several, because a
// member that is named after its host may get a new name at each boot.
//
// openSeries matches files by these names as well as by the data directory's random ID (series.id). Matching by the ID
// alone would also match a file that an operator has renamed with a prefix in order to keep it.
type usedNames struct {
	// stored has one line for each name, with the name and its last number.
	stored snapshotfile.StateFile
	list   []usedName // oldest first
}

type usedName struct {
	name string
	// last is the number of the last backup that this data directory has saved under the name.
	last int64
}

func readNames(stored snapshotfile.StateFile) (*usedNames, error) {
	text, err := stored.Read()
	names := &usedNames{stored: stored}
	for line := range strings.Lines(string(text)) {
		var used usedName
		if _, err := fmt.Sscan(line, &used.name, &used.last); err == nil && !unsafeName.MatchString(used.name) {
			names.list = append(names.list, used)
		}
	}
	return names, err
}

// note stores that the member has saved the backup with this number under name.
func (n *usedNames) note(ctx context.Context, name string, number int64) error {
	list := slices.DeleteFunc(slices.Clone(n.list), func(used usedName) bool { return used.name == name })
	var text []byte
	for _, used := range append(list[max(0, len(list)+1-namesMax):], usedName{name, number}) {
		text = fmt.Appendln(text, used.name, used.last)
	}
	return n.stored.Write(ctx, text)
}

// withoutOthers removes the files that belong to another member from files. present is this member's name.
//
// Suppose that m2 runs on a copy of m1's data directory, and saves its backups beside m1's. m2 then has m1's series ID,
// and remembers the name m1 as if it had been renamed. But a file of m1 with a later number than m2 remembers shows
// that m1 has gone on. All files with that name are then m1's.
func (n *usedNames) withoutOthers(files []file, present string) []file {
	for _, used := range n.list {
		isLater := func(f file) bool { return f.member == used.name && f.number > used.last }
		if used.name != present && slices.ContainsFunc(files, isLater) {
			files = slices.DeleteFunc(files, func(f file) bool { return f.member == used.name })
		}
	}
	return files
}

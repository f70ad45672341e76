package data

import (
	"context"
	"fmt"

	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/recoverycmd"
)

// Ranking is the result of `data verify --rank` for another command.
type Ranking struct {
	// Logs says where each copy's log ends, the furthest first. Doubt says why other members may hold later writes.
	Logs  []string
	Doubt string
	// Best is the first choice.
	Best copies.Choice
}

// Rank verifies the data directories of stopped members, and returns the best way to continue from them.
func Rank(ctx context.Context, dirs []string, readBackup recoverycmd.EndReader) (r Ranking, _ error) {
	c, err := compare(ctx, dirs, readBackup)
	if err != nil {
		return r, err
	}
	if c.Conflict != "" {
		return r, fmt.Errorf("the copies hold different histories: %s", c.Conflict)
	}
	for _, compared := range c.Copies {
		r.Logs = append(r.Logs, compared.summary)
	}
	r.Doubt, r.Best = c.Doubt, c.Choices[0] // the restore of a backup is always among them
	return r, nil
}

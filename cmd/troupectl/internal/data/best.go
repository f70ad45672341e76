package data

import (
	"context"
	"fmt"

	"troupe/cmd/troupectl/internal/copies"
	"troupe/cmd/troupectl/internal/recoverycmd"
)

// Ranking is the result of `data verify --rank`, in a form that other commands can use.
type Ranking struct {
	// Logs describes where each copy's log ends, the most up-to-date log first. Doubt explains why other members may hold
	// later writes.
	Logs  []string
	Doubt string
	// Best is the best way to continue.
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
	r.Doubt, r.Best = c.Doubt, c.Choices[0] // Choices is never empty, because restoring a backup is always possible
	return r, nil
}

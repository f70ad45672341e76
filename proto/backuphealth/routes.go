package backuphealth

import "time"

// The routes on a member's client port. Both need the root role.
const (
	// StatusPath answers a GET with a Report.
	StatusPath = "/backup/status"
	// BasePath takes a base for a POST, and answers with a Base once that is complete.
	BasePath = "/backup/base"
)

// Base describes a base that was taken on request.
type Base struct {
	Chain    string    `json:"chain"`
	Index    uint64    `json:"index"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	// Bytes is the size of the database.
	Bytes int64 `json:"bytes"`
}

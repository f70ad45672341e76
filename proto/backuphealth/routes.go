package backuphealth

import "time"

// The routes on a member's client port. Both need the root role.
const (
	// StatusPath responds to a GET with a Report.
	StatusPath = "/backup/status"
	// BasePath takes a base backup for a POST, and responds with a Base once that backup is complete.
	BasePath = "/backup/base"
)

// Base describes a base backup that was taken on request.
type Base struct {
	Chain    string    `json:"chain"`
	Index    uint64    `json:"index"`
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time"`
	// Bytes is the size of the database.
	Bytes int64 `json:"bytes"`
}

package storeactor

import (
	"bytes"

	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/dbfile"
)

// The contract between the store and its database. Package internal/dbfile documents the methods and fields.
type (
	// File is the transactional database under the store. OpenBoltFile and NewModelFile return one.
	File = dbfile.File
	// FileView is a reference-counted read transaction.
	FileView = dbfile.FileView
	// FileWrite is the write transaction.
	FileWrite = dbfile.FileWrite
	// FileCopy is a database being built to replace another.
	FileCopy = dbfile.FileCopy
	// CopyStep is a point in FileCopy.Become at which tests can inject a fault.
	CopyStep = dbfile.CopyStep
	// Scratch is an unlinked temporary file.
	Scratch = dbfile.Scratch
	// FileSizes are the sizes of a database in bytes.
	FileSizes = dbfile.FileSizes
	// CommitStats holds the durations of one commit.
	CommitStats = dbfile.CommitStats
)

// The steps of FileCopy.Become, in order. The first sync is that of the copy, the last that of its directory.
const (
	CopyBeforeSync   = dbfile.CopyBeforeSync
	CopyBeforeRename = dbfile.CopyBeforeRename
	CopyAfterRename  = dbfile.CopyAfterRename
	CopyAfterSync    = dbfile.CopyAfterSync
)

// BoltOptions configures OpenBoltFile. The zero value suits a member with the default quota.
type BoltOptions boltfile.Options

// OpenBoltFile opens and locks the bbolt database at path, creating it if necessary. It returns ErrFileLocked if
// another process holds the lock, and ErrFileDamaged, without writing, if the file is not a valid database.
func OpenBoltFile(path string, options BoltOptions) (File, error) {
	f, err := boltfile.Open(path, boltfile.Options(options))
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Keys of the meta, auth and cluster buckets that backend and restore use themselves. The names and formats are etcd's.
var (
	metaConsistentIndex = []byte("consistent_index")    // 8 bytes big endian
	metaTerm            = []byte("term")                // 8 bytes big endian, never written when 0
	metaConfState       = []byte("confState")           // JSON of raftpb.ConfState
	metaScheduled       = []byte("scheduledCompactRev") // revision bytes {rev, 0}
	metaFinished        = []byte("finishedCompactRev")  // revision bytes {rev, 0}
	metaStorageVersion  = []byte("storageVersion")      // "3.7.0"
	authRevisionKey     = []byte("authRevision")        // 8 bytes big endian
	authEnabledKey      = []byte("authEnabled")         // one byte, 1 or 0
	clusterVersionKey   = []byte("clusterVersion")      // "3.7.0"
	clusterDowngradeKey = []byte("downgrade")           // JSON
)

// metaOutsideHash reports whether Hash leaves out that key of the meta bucket: these three differ between members that
// hold the same data.
func metaOutsideHash(key []byte) bool {
	return bytes.Equal(key, metaTerm) || bytes.Equal(key, metaConsistentIndex) || bytes.Equal(key, metaStorageVersion)
}

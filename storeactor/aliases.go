package storeactor

import (
	"troupe/storeactor/internal/modelfile"
	"troupe/storeactor/internal/schema"
)

// KeyRange is a set of keys: one key, the keys of [From, To), or all keys from From on.
type KeyRange = schema.KeyRange

// Errors of package internal/schema, which documents them.
var (
	ErrCompacted        = schema.ErrCompacted
	ErrFutureRevision   = schema.ErrFutureRevision
	ErrKeyNotFound      = schema.ErrKeyNotFound
	ErrLeaseNotFound    = schema.ErrLeaseNotFound
	ErrLeaseExists      = schema.ErrLeaseExists
	ErrLeaseTTLTooLarge = schema.ErrLeaseTTLTooLarge
	ErrNoSpace          = schema.ErrNoSpace
	ErrCorrupt          = schema.ErrCorrupt
	ErrAuthNotEnabled   = schema.ErrAuthNotEnabled
	ErrAuthUnsupported  = schema.ErrAuthUnsupported
	ErrKeyEmpty         = schema.ErrKeyEmpty
	ErrSortOption       = schema.ErrSortOption
	ErrValueProvided    = schema.ErrValueProvided
	ErrLeaseProvided    = schema.ErrLeaseProvided
	ErrTooManyOps       = schema.ErrTooManyOps
	ErrDuplicateKey     = schema.ErrDuplicateKey
	ErrUnknownEnum      = schema.ErrUnknownEnum
	ErrChunkOrder       = schema.ErrChunkOrder
	ErrChunkFilters     = schema.ErrChunkFilters
	ErrStopped          = schema.ErrStopped
)

// NewKeyRange gives the keys that (key, range_end) means: no range_end is the one key, the single byte 0 is every key
// from key on, anything else ends the range before it.
func NewKeyRange(key, rangeEnd []byte) KeyRange { return schema.NewKeyRange(key, rangeEnd) }

// Types of package internal/modelfile, which documents their fields and methods.
type (
	// ModelStep names a moment inside a commit of the model, for crashes between every pair of writes.
	ModelStep = modelfile.ModelStep
	// ModelOptions makes a model misbehave.
	ModelOptions = modelfile.ModelOptions
)

// Constants of package internal/modelfile.
const (
	// ModelBeforeWrite is before anything of the commit has left the process.
	ModelBeforeWrite = modelfile.ModelBeforeWrite
	// ModelBeforeSync is after the commit was written and before it is durable: a crash may keep or lose it.
	ModelBeforeSync = modelfile.ModelBeforeSync
	// ModelAfterSync is after it became durable and before the committer knows.
	ModelAfterSync = modelfile.ModelAfterSync
	// ModelBeforeCopy is outside of commits: before the copy of a defragmentation takes the place of the file.
	ModelBeforeCopy = modelfile.ModelBeforeCopy
)

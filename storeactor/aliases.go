package storeactor

import "troupe/storeactor/internal/schema"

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

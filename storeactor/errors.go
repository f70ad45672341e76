package storeactor

import (
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/schema"
)

// Errors of package internal/schema, which documents them.
var (
	ErrCompacted        = schema.ErrCompacted
	ErrFutureRevision   = schema.ErrFutureRevision
	ErrKeyNotFound      = schema.ErrKeyNotFound
	ErrLeaseNotFound    = schema.ErrLeaseNotFound
	ErrLeaseExists      = schema.ErrLeaseExists
	ErrLeaseTTLTooLarge = schema.ErrLeaseTTLTooLarge
	ErrAnswerTooLarge   = schema.ErrAnswerTooLarge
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

// Errors of package internal/backend, which documents them.
var (
	ErrDefragmentationsWaiting = backend.ErrDefragmentationsWaiting
	ErrSnapshotsOpen           = backend.ErrSnapshotsOpen
	ErrHashesWaiting           = backend.ErrHashesWaiting
)

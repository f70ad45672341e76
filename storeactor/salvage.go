package storeactor

import (
	"context"
	"io"

	"troupe/storeactor/internal/salvage"
)

// DamagedDatabase is the readable part of a damaged database.
type DamagedDatabase = salvage.Database

// SurveyDamaged finds the readable records in the bytes of a database, which it reads again for a copy.
func SurveyDamaged(ctx context.Context, file io.ReaderAt, size int64) (*DamagedDatabase, error) {
	return salvage.Survey(ctx, file, size)
}

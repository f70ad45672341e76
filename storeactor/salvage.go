package storeactor

import (
	"context"
	"io"

	"troupe/storeactor/internal/salvage"
)

// DamagedDatabase is the readable part of a corrupt database.
type DamagedDatabase = salvage.Database

// SurveyDamaged finds the readable records in a corrupt database. The result reads file again when it makes a copy.
func SurveyDamaged(ctx context.Context, file io.ReaderAt, size int64) (*DamagedDatabase, error) {
	return salvage.Survey(ctx, file, size)
}

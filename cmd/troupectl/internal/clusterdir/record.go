package clusterdir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"troupe/cmd/troupectl/internal/planner"
)

// readRecord reads the record of what apply has done. A missing file is not an error, because releases before 0.13.0
// wrote none.
func (d *Dir) readRecord() error {
	data, err := os.ReadFile(d.file(recordFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := json.Unmarshal(data, &d.record); err != nil {
		return fmt.Errorf("%s: %w; take it from a backup, or remove it", d.file(recordFile), err)
	}
	return nil
}

// SaveRecord stores the record of what apply has done or is about to do. It writes the file only if the record has
// changed.
func (d *Dir) SaveRecord(r planner.Record) error {
	encode := func(r planner.Record) []byte {
		data, _ := json.MarshalIndent(r, "", "  ") // cannot fail: only strings and numbers
		return append(data, '\n')
	}
	if data := encode(r); !bytes.Equal(data, encode(d.record)) {
		if err := writeFile(d.file(recordFile), data, secretMode); err != nil {
			return err
		}
	}
	d.record = r
	return nil
}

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

// readRecord finds none in the directory of a release before 0.13.0.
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

// SaveRecord stores what apply has done or is about to do, if that has changed.
func (d *Dir) SaveRecord(r planner.Record) error {
	encode := func(r planner.Record) []byte {
		data, _ := json.MarshalIndent(r, "", "  ") // it has only strings and numbers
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

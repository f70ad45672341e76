package recoverycmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// importKey is a key to import, together with the result of its import.
type importKey struct {
	exported
	// ttlUnknown is true if the key has a lease and comes from the output of `get`, which contains no TTL.
	ttlUnknown bool
	// action is the result. It stays empty until the write has succeeded, has been skipped, or has got no response.
	action action
	// revision is the revision at which the key was written. Only `troupectl import` sets it.
	revision int64
}

// inputRecord is one JSON value in the input of an import: a line from `backup export`, or a response printed by `get`.
type inputRecord struct {
	exported
	// Operation is present only in the output of `backup log`, which import rejects.
	Operation string `json:"operation"`

	Header json.RawMessage `json:"header"`
	Kvs    []exported      `json:"kvs"`
	Count  int64           `json:"count"`
	More   bool            `json:"more"`
}

// importInput holds the whole input of an import. The input is read completely before the first write, so that invalid
// input changes nothing.
type importInput struct {
	// emptyValues is --allow-empty-values: accept a response from `get` in which no key has a value.
	emptyValues bool

	keys []importKey
	// limited is true if a response from `get` was truncated, and so lacks some keys of its range.
	limited bool
}

// read parses all records from r into in.keys, which it leaves sorted and free of duplicates.
func (in *importInput) read(r io.Reader) error {
	decoder := json.NewDecoder(r)
	for n := 1; ; n++ {
		var record inputRecord
		err := decoder.Decode(&record)
		switch {
		case errors.Is(err, io.EOF) && n == 1: // usually the command before the pipe has failed
			return errors.New("the input is empty")
		case errors.Is(err, io.EOF) && len(in.keys) == 0:
			return errors.New("the input has no keys")
		case errors.Is(err, io.EOF):
			return in.removeDuplicates()
		case err == nil:
			err = record.check()
		}
		if err != nil {
			return fmt.Errorf("record %d is not from `backup export -w json` or `get -w json`: %w", n, err)
		}
		if err := in.add(record); err != nil {
			return fmt.Errorf("record %d %w", n, err)
		}
	}
}

func (r *inputRecord) check() error {
	switch {
	case r.Operation != "": // the output of `backup log` contains every old value of a key
		return errors.New("it is a change from `backup log`")
	case r.Header == nil && (len(r.Key) == 0 || r.Value == nil):
		return errors.New("it lacks a key or a value")
	case slices.ContainsFunc(r.Kvs, func(pair exported) bool { return len(pair.Key) == 0 }):
		return errors.New("it has an empty key")
	}
	return nil
}

func (in *importInput) add(r inputRecord) error {
	hasValue := func(pair exported) bool { return pair.Value != nil }
	switch {
	case r.Header == nil:
		in.keys = append(in.keys, importKey{exported: r.exported})
		return nil
	case len(r.Kvs) == 0 && r.Count > 0:
		return errors.New("has a count but no keys, as from `get --count-only` or a filter that no key passes")
	// `get` omits empty values, so a response in which all values are empty looks like one from --keys-only.
	case len(r.Kvs) > 0 && !in.emptyValues && !slices.ContainsFunc(r.Kvs, hasValue):
		return errors.New("has no values, as from `get --keys-only`; if they are all empty, add --allow-empty-values")
	}
	for _, pair := range r.Kvs {
		in.keys = append(in.keys, importKey{exported: pair, ttlUnknown: pair.Lease != 0})
	}
	in.limited = in.limited || r.More
	return nil
}

func (in *importInput) removeDuplicates() (err error) {
	slices.SortStableFunc(in.keys, func(a, b importKey) int { return bytes.Compare(a.Key, b.Key) })
	in.keys = slices.CompactFunc(in.keys, func(a, b importKey) bool {
		same := bytes.Equal(a.Key, b.Key)
		if same && err == nil && (!bytes.Equal(a.Value, b.Value) || a.Lease != b.Lease) {
			err = fmt.Errorf("the input has the key %q twice, with different values or leases", a.Key)
		}
		return same
	})
	return err
}

package salvage

import (
	"cmp"
	"context"
	"errors"

	"troupe/proto"
	"troupe/storeactor/internal/boltfile"
	"troupe/storeactor/internal/checksum"
	"troupe/storeactor/internal/dbfile"
	"troupe/storeactor/internal/schema"
)

// commitBytes is the size of the records after which CopyTo commits. It bounds the memory that a copy takes.
const commitBytes = 4 << 20

// HasRoot reports whether the record of the user root is readable. Without that user, nobody can manage authentication.
func (d *Database) HasRoot() bool {
	_, found := d.others.find(proto.BucketAuthUsers, []byte("root"))
	return found
}

// AuthInDoubt reports whether the corruption may have affected authentication in one of two ways. Either authentication
// is enabled, but the user root is lost. Or authentication seems disabled, but may have been enabled before the
// corruption.
func (d *Database) AuthInDoubt() bool {
	if d.AuthEnabled {
		return !d.HasRoot()
	}
	provenOff := d.checksummed() && d.intact(proto.BucketAuth)
	return !provenOff && (d.HasRoot() || !d.intact(proto.BucketAuthUsers))
}

// SetAuth turns authentication on or off in the copy.
func (d *Database) SetAuth(enabled bool) {
	value := []byte{0}
	if enabled {
		value[0] = 1
	}
	d.AuthEnabled = enabled
	d.others = append(d.others, proto.BucketWrite{Bucket: proto.BucketAuth, Key: schema.AuthEnabledKey, Value: value})
}

// CopyTo writes the readable records to a new database at path, and does not sync that file. ctx must be the context
// that was passed to Survey.
func (d *Database) CopyTo(ctx context.Context, path string) error {
	file, err := boltfile.Open(path, boltfile.Options{NoSync: true})
	if err != nil {
		return err
	}
	var batch []proto.BucketWrite
	var size int
	commit := func() {
		if err == nil {
			err = dbfile.Commit(file.Begin, batch...)
		}
		batch = nil
		size = 0
	}
	var sum checksum.Sum
	d.eachVersion(func(key, value []byte) {
		sum += checksum.Of(key, value).Term()
		batch = append(batch, proto.BucketWrite{Bucket: proto.BucketKey, Key: key, Value: value})
		size += len(key) + len(value)
		if size >= commitBytes {
			commit()
		}
	})
	batch = append(batch, d.others...)
	commit()
	if err == nil && sum != d.keySum {
		err = errors.New("the database reads differently each time: copy the directory to a sound disk first")
	}
	return errors.Join(cmp.Or(context.Cause(ctx), err), file.Close())
}

package boltfile

import (
	"errors"
	"fmt"
	"sync/atomic"

	"go.etcd.io/bbolt"

	"troupe/proto"
	"troupe/storeactor/internal/dbfile"
)

var _ dbfile.Checksummed = (*File)(nil)

// damageLatch holds the first error of an open database that means corruption or a failed read.
type damageLatch struct {
	first  atomic.Pointer[error]
	notify atomic.Pointer[func(error)]
}

// Damage implements dbfile.Checksummed.
func (f *File) Damage() error {
	if first := f.damage.first.Load(); first != nil {
		return *first
	}
	return nil
}

// OnDamage implements dbfile.Checksummed.
func (f *File) OnDamage(found func(error)) { f.damage.notify.Store(&found) }

// noteDamage returns err unchanged, unless err means corruption or a failed read. In that case it records the first
// such error and returns that, and every later access to the database fails with it.
func (f *File) noteDamage(err error) error {
	if !errors.Is(err, dbfile.ErrDamaged) && !errors.Is(err, dbfile.ErrUnreadable) {
		return err
	}
	// Hold the lock, so that no commit can begin that the evidence from describeDamage does not cover.
	f.txs.Lock()
	first := f.Damage() == nil
	if first {
		f.damage.first.Store(new(f.describeDamage(err)))
	}
	f.txs.Unlock()
	if notify := f.damage.notify.Load(); first && notify != nil {
		(*notify)(f.Damage())
	}
	return f.Damage()
}

// describeDamage adds the path, a proto.Finding and the evidence to err. If err already has a finding, that finding
// is about another file, and is kept.
func (f *File) describeDamage(err error) error {
	err = fmt.Errorf("%s: %w", f.path, f.named(err))
	_, elsewhere := proto.FindingOf(err)
	if g := f.generation; g.committed != nil && !elsewhere && !errors.Is(err, dbfile.ErrUnreadable) {
		sound := unlocated{Sound: []uint32{g.committed.sums.digest()}, Index: g.committed.index}
		if g.committing != nil {
			sound.Sound = append(sound.Sound, g.committing.sums.digest())
		}
		err = evidence{}.with(err, sound).attachTo(err)
	}
	return dbfile.WithFinding(f.path, err)
}

// guard runs access, which touches the mapped pages of g. It turns a fault or a panic of bbolt into an error, and
// records any corruption with noteDamage.
func (f *File) guard(g *generation, access func() error) error {
	if err := f.Damage(); err != nil {
		return err
	}
	return f.noteDamage(catchFaults(access, g.explainFault))
}

// begin opens a transaction, after checking that a meta page is valid. Without a valid meta page, bbolt would panic
// while it holds its locks, after which the database could not even be closed.
func (g *generation) begin(writable bool) (*bbolt.Tx, error) {
	// A concurrent commit may be writing the first meta page, and the next commit the second. So try the first again.
	for _, offset := range [...]int64{0, g.pageSize, 0} {
		_, valid, err := readBoltMeta(g.file, offset)
		if err != nil {
			return nil, err
		}
		if !valid {
			continue
		}
		if _, err := (diskReader{g.file}).ReadAt(make([]byte, 1), 2*g.pageSize-1); err != nil {
			return nil, err
		}
		tx, err := g.db.Begin(writable)
		if err == nil {
			g.mapping.Store(g.db.Info().Data)
		}
		return tx, err
	}
	return nil, fmt.Errorf("%w: no valid header page", dbfile.ErrDamaged)
}

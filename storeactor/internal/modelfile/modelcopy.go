package modelfile

import (
	"bytes"

	"troupe/actors"
	"troupe/storeactor/internal/dbfile"
)

// modelCopy is FileCopy over a second model. A crash leaves nothing of it until it has become the file.
type modelCopy struct {
	*ModelFile
	of *ModelFile
}

// Copy implements File.
func (f *ModelFile) Copy() (dbfile.FileCopy, error) {
	f.txs.Lock()
	defer f.txs.Unlock()
	if f.txs.Closed {
		return nil, dbfile.ErrClosed
	}
	return &modelCopy{ModelFile: NewModelFile(f.options), of: f}, nil
}

// Flush implements FileCopy.
func (c *modelCopy) Flush() error { return nil }

// Discard implements FileCopy.
func (c *modelCopy) Discard() error { return c.Close() }

// Become implements FileCopy. A copy that does not hold what the file holds is a broken invariant. Which of the two a
// crash leaves cannot be told apart then, so the model has no step at which it would choose.
func (c *modelCopy) Become() (renamed bool, err error) {
	if err := c.of.step(ModelBeforeCopy); err != nil {
		return false, err
	}
	c.of.txs.Lock()
	defer c.of.txs.Unlock()
	if c.of.txs.Closed {
		return false, dbfile.ErrClosed
	}
	actors.Must(!c.of.txs.Writing && c.OpenViews() == 0, "the model was replaced in the middle of something")
	was, is := c.of.last(), c.last()
	actors.Must(bytes.Equal(was.image(), is.image()), "a copy with other records than the file:\n%s\nthe file:\n%s",
		is.image(), was.image())
	c.of.durable, c.of.unsynced, c.of.highest = is, nil, is.bytes
	return true, nil
}

// Scratch implements File.
func (f *ModelFile) Scratch() (dbfile.Scratch, error) { return &modelScratch{}, nil }

// modelScratch is Scratch in memory.
type modelScratch struct {
	content []byte
	closed  bool
}

// Write implements Scratch.
func (s *modelScratch) Write(b []byte) (int, error) {
	s.content = append(s.content, b...)
	return len(b), nil
}

// ReadAt implements Scratch.
func (s *modelScratch) ReadAt(b []byte, offset int64) (int, error) {
	actors.Must(!s.closed, "a scratch file was read after it was closed")
	return bytes.NewReader(s.content).ReadAt(b, offset)
}

// Flush implements Scratch.
func (s *modelScratch) Flush() error { return nil }

// Close implements Scratch.
func (s *modelScratch) Close() error {
	s.closed = true
	return nil
}

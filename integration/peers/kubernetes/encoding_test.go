package kubernetes

import (
	"context"
	"errors"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
)

// valuePrefix starts every stored value. It stands in for encryption at rest.
const valuePrefix = "sealed:"

var errUnreadable = errors.New("the test made this object unreadable")

// breakableCodec fails to decode while broken is set.
type breakableCodec struct {
	runtime.Codec
	broken atomic.Bool
}

func (c *breakableCodec) Decode(
	data []byte, defaults *schema.GroupVersionKind, into runtime.Object,
) (runtime.Object, *schema.GroupVersionKind, error) {
	if c.broken.Load() {
		return nil, nil, errUnreadable
	}
	return c.Codec.Decode(data, defaults, into)
}

// swappableTransformer lets a test replace the transformer of a running store. It fails to read while broken is set.
type swappableTransformer struct {
	original *storagetesting.PrefixTransformer
	current  atomic.Pointer[value.Transformer]
	broken   atomic.Bool
}

func newPrefixTransformer() *storagetesting.PrefixTransformer {
	return storagetesting.NewPrefixTransformer([]byte(valuePrefix), false)
}

func newTransformer() *swappableTransformer {
	s := &swappableTransformer{original: newPrefixTransformer()}
	s.swap(s.original)
	return s
}

// swap installs a transformer, and returns a function that restores the previous one.
func (s *swappableTransformer) swap(next value.Transformer) (restore func()) {
	previous := s.current.Swap(&next)
	return func() { s.current.Store(previous) }
}

func (s *swappableTransformer) load() value.Transformer { return *s.current.Load() }

func (s *swappableTransformer) TransformFromStorage(
	ctx context.Context, data []byte, dataContext value.Context,
) (plain []byte, stale bool, err error) {
	if s.broken.Load() {
		return nil, false, errUnreadable
	}
	return s.load().TransformFromStorage(ctx, data, dataContext)
}

func (s *swappableTransformer) TransformToStorage(
	ctx context.Context, data []byte, dataContext value.Context,
) ([]byte, error) {
	return s.load().TransformToStorage(ctx, data, dataContext)
}

// UpdatePrefixTransformer implements storagetesting.InterfaceWithPrefixTransformer. The modifier may change its
// argument, so it gets a new one.
func (f *fixture) UpdatePrefixTransformer(modify storagetesting.PrefixTransformerModifier) func() {
	return f.transformer.swap(modify(newPrefixTransformer()))
}

// UpdateTransformer implements storagetesting.InterfaceWithTransformerOverride.
func (f *fixture) UpdateTransformer(modify storagetesting.TransformerModifier) func() {
	return f.transformer.swap(modify(f.transformer.load()))
}

// corruptObjectError returns the error by which the store recognizes a corrupt object. Its type is not exported, so
// this provokes one.
func corruptObjectError(ctx context.Context) error {
	failing := newTransformer()
	failing.broken.Store(true)
	_, _, err := etcd3.WithCorruptObjErrorHandlingTransformer(failing).TransformFromStorage(ctx, nil, nil)
	return err
}

// Package storetest has object stores for tests.
package storetest

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"troupe/cmd/internal/backup/objectstore"
)

// Memory is an objectstore.Store in memory. The zero value is empty.
type Memory struct {
	// Overwrites makes Create replace an object, as a server without conditional writes does.
	Overwrites bool

	mu      sync.Mutex
	objects map[string][]byte
}

// Create implements objectstore.Store.
func (m *Memory) Create(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.objects[name]; ok && !m.Overwrites {
		return fmt.Errorf("%s: %w", name, objectstore.ErrExists)
	}
	if m.objects == nil {
		m.objects = map[string][]byte{}
	}
	m.objects[name] = bytes.Clone(data)
	return nil
}

// Read implements objectstore.Store.
func (m *Memory) Read(_ context.Context, name string, limit int64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.objects[name]
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, objectstore.ErrNotFound)
	}
	return bytes.Clone(data[:min(int64(len(data)), limit)]), nil
}

// List implements objectstore.Store. It visits in reverse order, so that no caller can depend on the usual one.
func (m *Memory) List(_ context.Context, r objectstore.Range, visit func(objectstore.Item)) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	items := map[string]objectstore.Item{}
	for name, data := range m.objects {
		if rest, ok := strings.CutPrefix(name, strings.TrimPrefix(r.Dir+"/", "/")); ok {
			if first, _, deeper := strings.Cut(rest, "/"); deeper {
				items[first] = objectstore.Item{Name: first, Dir: true}
			} else {
				items[first] = objectstore.Item{Name: first, Bytes: int64(len(data))}
			}
		}
	}
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(items))) {
		if r.Contains(name) {
			visit(items[name])
		}
	}
	return nil
}

// Delete implements objectstore.Store.
func (m *Memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, name)
	return nil
}

func (m *Memory) String() string { return "memory" }

// Names returns the names of all objects, sorted.
func (m *Memory) Names() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Sorted(maps.Keys(m.objects))
}

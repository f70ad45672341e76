// Package gogotest lets tests compare a decoder with the real one of etcd 3.5.
package gogotest

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Etcd35 is a process that runs etcd 3.5's decoder. It is not safe for concurrent use.
type Etcd35 struct {
	queries  *gob.Encoder
	readings *gob.Decoder
}

// Reading is what etcd 3.5 has made of some bytes.
type Reading struct {
	// Refusal is the decoder's error, or empty.
	Refusal string
	// Encoded is the message as etcd 3.5 would propose or store it. Known is the same without unknown fields.
	Encoded, Known []byte
	// HasV2 means that an entry wraps a v2 request. etcd 3.5 has a field for that, but never sets it.
	HasV2 bool
}

// Start builds the process and runs it until the test ends. The test needs the build tag compat.
func Start(t testing.TB) *Etcd35 {
	t.Helper()
	find := exec.Command("go", "env", "GOMOD")
	if _, source, _, _ := runtime.Caller(0); filepath.IsAbs(source) {
		find.Dir = filepath.Dir(source) // a fuzzer may run outside the module
	}
	module, err := find.Output()
	must(t, err)
	cmd := exec.Command("go", "run", "./decoder")
	cmd.Dir = filepath.Join(filepath.Dir(string(module)), "integration", "peers", "etcd35")
	cmd.Env = append(cmd.Environ(), "GOWORK=off")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { must(t, errors.Join(in.Close(), cmd.Wait())) })
	e := &Etcd35{gob.NewEncoder(in), gob.NewDecoder(out)}
	e.Read(t, &etcdserverpb.InternalRaftRequest{}, nil) // waits for the build, which a fuzz input has no time for
	return e
}

// Read decodes data as the type of the given entry or record.
func (e *Etcd35) Read(t testing.TB, as proto.Message, data []byte) (r Reading) {
	must(t, e.queries.Encode(struct {
		Message string
		Data    []byte
	}{string(as.ProtoReflect().Descriptor().Name()), data}))
	must(t, e.readings.Decode(&r))
	return r
}

// Agrees reports whether etcd 3.5 has accepted the bytes, and found the same known fields in them as m has.
func (r Reading) Agrees(m proto.Message) bool {
	return r.Refusal == "" && bytes.Equal(r.Known, encodeKnown(m.ProtoReflect()))
}

// encodeKnown encodes fields in the order of their numbers, as gogo does. Unlike proto.Marshal it takes any text.
func encodeKnown(m protoreflect.Message) (data []byte) {
	var fields []protoreflect.FieldDescriptor
	for f := range m.Range {
		fields = append(fields, f)
	}
	slices.SortFunc(fields, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	for _, f := range fields {
		if !f.IsList() {
			data = append(data, encodeValue(f, m.Get(f))...)
			continue
		}
		list := m.Get(f).List()
		for i := range list.Len() {
			data = append(data, encodeValue(f, list.Get(i))...)
		}
	}
	return data
}

func encodeValue(f protoreflect.FieldDescriptor, v protoreflect.Value) []byte {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return bytesField(f.Number(), encodeKnown(v.Message()))
	case protoreflect.StringKind:
		return bytesField(f.Number(), []byte(v.String()))
	case protoreflect.BytesKind:
		return bytesField(f.Number(), v.Bytes())
	case protoreflect.BoolKind:
		return varintField(f.Number(), protowire.EncodeBool(v.Bool()))
	case protoreflect.EnumKind:
		return varintField(f.Number(), uint64(v.Enum()))
	case protoreflect.Int64Kind:
		return varintField(f.Number(), uint64(v.Int()))
	default:
		return varintField(f.Number(), v.Uint())
	}
}

func must(t testing.TB, err error) {
	if err != nil {
		t.Helper()
		t.Fatalf("etcd 3.5's decoder: %v", err)
	}
}

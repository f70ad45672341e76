// Command decoder runs etcd 3.5's own protobuf code for package gogotest, because one program cannot link two versions
// of etcd's API. It reads queries from stdin and writes readings to stdout, both as gob.
package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"reflect"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
)

type query struct {
	Message string
	Data    []byte
}

// reading is gogotest.Reading.
type reading struct {
	Refusal        string
	Encoded, Known []byte
	HasV2          bool
}

type message interface {
	Reset()
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

// messages are keyed by the names of troupe's types.
var messages = map[string]message{
	"InternalRaftRequest": &etcdserverpb.InternalRaftRequest{},
	"AlarmMember":         &etcdserverpb.AlarmMember{},
	"LeaseRecord":         &leasepb.Lease{},
	"User":                &authpb.User{},
	"Role":                &authpb.Role{},
}

func main() {
	err := serve(gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout))
	if !errors.Is(err, io.EOF) {
		log.Fatal(err)
	}
}

func serve(in *gob.Decoder, out *gob.Encoder) error {
	for {
		var q query
		if err := in.Decode(&q); err != nil {
			return err
		}
		r, err := read(q)
		if err != nil {
			return err
		}
		if err := out.Encode(r); err != nil {
			return err
		}
	}
}

func read(q query) (r reading, err error) {
	m := messages[q.Message]
	if m == nil {
		return r, fmt.Errorf("unknown message %q", q.Message)
	}
	m.Reset()
	refusal := m.Unmarshal(q.Data)
	entry, isEntry := m.(*etcdserverpb.InternalRaftRequest)
	r.HasV2 = isEntry && entry.V2 != nil
	if refusal != nil {
		r.Refusal = refusal.Error()
		r.HasV2 = r.HasV2 || strings.HasSuffix(r.Refusal, "for field V2")
		return r, nil
	}
	r.Encoded, err = m.Marshal()
	if err != nil {
		return r, err
	}
	dropUnknown(reflect.ValueOf(m))
	r.Known, err = m.Marshal()
	return r, err
}

func dropUnknown(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		dropUnknown(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			dropUnknown(v.Index(i))
		}
	case reflect.Struct:
		for i := range v.NumField() {
			dropUnknown(v.Field(i))
		}
		if unknown := v.FieldByName("XXX_unrecognized"); unknown.IsValid() {
			unknown.SetZero()
		}
	}
}

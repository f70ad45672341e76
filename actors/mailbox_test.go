package actors

import (
	"reflect"
	"testing"
)

// A field that points to a box would double the compile time of every package that holds a handle. See mailbox.
func TestHandles_HideTheBoxFromTheCompiler(t *testing.T) {
	for _, handle := range []reflect.Type{reflect.TypeFor[Ref[int]](), reflect.TypeFor[Self[int]]()} {
		for field := range handle.Fields() {
			if kind := field.Type.Kind(); kind == reflect.Pointer || kind == reflect.Struct {
				t.Errorf("%v.%s is a %v, and should be behind the interface mailbox", handle, field.Name, field.Type)
			}
		}
	}
}

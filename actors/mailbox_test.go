package actors

import (
	"reflect"
	"testing"
)

// The linter misses the calls through mailbox, and would report these methods and all that they call as unused.
var (
	_ = (*box[int]).actorName
	_ = (*box[int]).actorSystem
	_ = (*box[int]).send
	_ = (*box[int]).offer
	_ = (*box[int]).signal
	_ = (*box[int]).backlog
	_ = (*box[int]).stop
	_ = (*box[int]).listen
	_ = (*box[int]).hold
	_ = (*box[int]).arm
	_ = (*box[int]).disarm
	_ = (*box[int]).armed
	_ = (*box[int]).startJob
	_ = (*box[int]).cancelJob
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

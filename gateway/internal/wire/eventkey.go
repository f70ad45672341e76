package wire

import "google.golang.org/protobuf/encoding/protowire"

// The field numbers of Event.kv and KeyValue.key.
const fieldEventKeyValue, fieldKeyValueKey = 2, 1

// EventKey returns the key of a watch response's first event, or nil. It is valid until the response is sent.
func (a *Response) EventKey() []byte {
	if a.Frame == nil || len(a.Body.Pieces) == 0 {
		return nil
	}
	// Before the KeyValue there are only tags that are each followed by a varint: the event's length, the event's type,
	// and the KeyValue's length.
	b := a.Body.Pieces[0]
	for field := protowire.Number(0); field != fieldEventKeyValue; {
		var tag int
		field, _, tag = protowire.ConsumeTag(b)
		if tag < 0 {
			return nil
		}
		_, value := protowire.ConsumeVarint(b[tag:])
		if value < 0 {
			return nil
		}
		b = b[tag+value:]
	}
	if len(b) == 0 && len(a.Body.Pieces) > 1 { // a large KeyValue has its own element of Pieces
		b = a.Body.Pieces[1]
	}
	if field, key, _ := consumeField(b); field == fieldKeyValueKey {
		return key
	}
	return nil
}

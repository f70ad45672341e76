package history

import (
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/status"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// evidence is one line of a violation: a call, a delivery, one of its events, or a period.
type evidence interface {
	fmt.Stringer
	began() time.Duration
}

// event is one event of a delivery.
type event struct {
	*delivery
	content *mvccpb.Event
}

// elementsMax is how many elements of a list a line shows.
const elementsMax = 4

func (c *call) began() time.Duration     { return c.begin }
func (d *delivery) began() time.Duration { return d.at }
func (p *period) began() time.Duration   { return p.begin }

func (c *call) String() string {
	result := "no answer"
	switch {
	case c.response != nil:
		result = describe(c.response)
	case c.left:
		result = "the caller left"
	case c.err != nil:
		result = "error: " + status.Convert(c.err).Message()
	}
	return fmt.Sprintf("%s %s: %s %s -> %s",
		interval(c.begin, c.end), who(c.client, c.member), c.method, describe(c.request), result)
}

func (d *delivery) String() string {
	return fmt.Sprintf("%s %s: Watch %s -> %s",
		interval(d.at, d.at), who(d.watch.client, d.watch.member), describe(d.watch.request), describe(d.response))
}

func (e event) String() string {
	return fmt.Sprintf("%s %s: event %s", interval(e.at, e.at), who(e.watch.client, e.watch.member), describe(e.content))
}

func (p *period) String() string {
	return interval(p.begin, p.end) + " " + strings.TrimSpace(p.member+" "+string(p.condition))
}

func interval(begin, end time.Duration) string {
	if end == never {
		return fmt.Sprintf("from %.3f s", begin.Seconds())
	}
	if end == begin {
		return fmt.Sprintf("at %.3f s", begin.Seconds())
	}
	return fmt.Sprintf("%.3f to %.3f s", begin.Seconds(), end.Seconds())
}

func who(client, member string) string {
	if member == "" {
		return client
	}
	return client + " at " + member
}

// describe is a message on one line. Of a header it shows only the revision. Leases are in hex, as in a lock's key.
func describe(message protobuf.Message) string {
	var parts []string
	m := message.ProtoReflect()
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch {
		case !m.Has(field):
		case field.Name() == "header":
			header := m.Get(field).Message()
			parts = append(parts, fmt.Sprint("revision:", header.Get(header.Descriptor().Fields().ByName("revision"))))
		case field.IsList():
			parts = append(parts, fmt.Sprintf("%s:[%s]", field.Name(), describeList(field, m.Get(field).List())))
		default:
			parts = append(parts, fmt.Sprintf("%s:%s", field.Name(), describeValue(field, m.Get(field))))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func describeList(field protoreflect.FieldDescriptor, list protoreflect.List) string {
	var parts []string
	for i := range min(list.Len(), elementsMax) {
		parts = append(parts, describeValue(field, list.Get(i)))
	}
	if list.Len() > elementsMax {
		parts = append(parts, fmt.Sprint("and ", list.Len()-elementsMax, " more"))
	}
	return strings.Join(parts, " ")
}

func describeValue(field protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch {
	case field.Message() != nil:
		return describe(v.Message().Interface())
	case field.Enum() != nil && field.Enum().Values().ByNumber(v.Enum()) != nil:
		return string(field.Enum().Values().ByNumber(v.Enum()).Name())
	case field.Kind() == protoreflect.BytesKind:
		return fmt.Sprintf("%q", v.Bytes())
	case field.Name() == "lease", field.Name() == "ID":
		return fmt.Sprintf("%x", v.Int())
	}
	return v.String()
}

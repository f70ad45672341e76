package jsonapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// format drops what it does not know, as etcd does, because real clients send stray fields. But a transaction would
// then write under another guard than the one that was written down, or under none. So those slips are refused.
// The handler does that, after the checks that etcd makes too, because programs match etcd's errors.

// comparisonParts are the target, the result and the operand.
const comparisonParts = 3

// decode reads a request. guardErr says what is wrong with the guard of a transaction that could be read.
func decode(text []byte, m protobuf.Message) (guardErr, err error) {
	txn, isTxn := m.(*pb.TxnRequest)
	if !isTxn {
		return nil, format.UnmarshalOptions.Unmarshal(text, m)
	}
	if protojson.Unmarshal(text, txn) != nil { // most have nothing unknown, and are read once
		if err := format.UnmarshalOptions.Unmarshal(text, txn); err != nil {
			return nil, err
		}
		guardErr = txnText{json.NewDecoder(bytes.NewReader(text))}.checkTxn()
	}
	return cmp.Or(guardErr, checkOperands(txn)), nil
}

// checkOperands refuses an operand that its comparison would ignore. Real clients send those that are zero.
func checkOperands(txn *pb.TxnRequest) error {
	for _, c := range txn.GetCompare() {
		if target, given := operandOf(c); given && target != c.Target {
			return fmt.Errorf("a comparison has the target %s, but an operand for the target %s", c.Target, target)
		}
	}
	for _, ops := range [...][]*pb.RequestOp{txn.GetSuccess(), txn.GetFailure()} {
		for _, op := range ops {
			if err := checkOperands(op.GetRequestTxn()); err != nil {
				return err
			}
		}
	}
	return nil
}

// operandOf returns the target for which a comparison has an operand that is not zero.
func operandOf(c *pb.Compare) (_ pb.Compare_CompareTarget, given bool) {
	switch {
	case c.GetCreateRevision() != 0:
		return pb.Compare_CREATE, true
	case c.GetModRevision() != 0:
		return pb.Compare_MOD, true
	case len(c.GetValue()) > 0:
		return pb.Compare_VALUE, true
	case c.GetLease() != 0:
		return pb.Compare_LEASE, true
	}
	return pb.Compare_VERSION, c.GetVersion() != 0
}

// txnText reads the text of a transaction that format has accepted, in one pass. Each method consumes one value.
type txnText struct{ decoder *json.Decoder }

func (t txnText) checkTxn() error {
	guarded, unknown := false, ""
	err := t.eachField(func(name string) error {
		switch name {
		case "compare":
			guarded = true
			return t.each(t.checkComparison)
		case "success", "failure":
			return t.each(t.checkOperation)
		}
		unknown = name
		return t.skip()
	})
	if err == nil && !guarded && unknown != "" {
		return fmt.Errorf(`a transaction has the unknown field %.40q, and no field "compare"`, unknown)
	}
	return err
}

func (t txnText) checkOperation() error {
	return t.eachField(func(name string) error {
		if name == "request_txn" || name == "requestTxn" {
			return t.checkTxn()
		}
		return t.skip()
	})
}

// checkComparison accepts an unknown field only if it cannot be a misspelling of a part that is missing.
func (t txnText) checkComparison() error {
	parts, unknown := 0, ""
	err := t.eachField(func(name string) error {
		fields := new(pb.Compare).ProtoReflect().Descriptor().Fields()
		switch field := cmp.Or(fields.ByTextName(name), fields.ByJSONName(name)); {
		case field == nil:
			unknown = name
		case field.Enum() != nil:
			parts++
			return t.checkName(name, field.Enum().Values())
		case field.ContainingOneof() != nil:
			parts++
		}
		return t.skip()
	})
	if err == nil && unknown != "" && parts < comparisonParts {
		return fmt.Errorf("a comparison has the unknown field %.40q, and lacks its target, result or operand", unknown)
	}
	return err
}

// checkName accepts another spelling of the default, since an unknown name stands for that.
func (t txnText) checkName(field string, known protoreflect.EnumValueDescriptors) error {
	token, err := t.decoder.Token()
	name, _ := token.(string) // otherwise a number or null
	meansDefault := name == "" || name == "0" || strings.EqualFold(name, string(known.ByNumber(0).Name()))
	if meansDefault || known.ByName(protoreflect.Name(name)) != nil {
		return err
	}
	names := make([]string, known.Len())
	for i := range names {
		names[i] = string(known.Get(i).Name())
	}
	return fmt.Errorf("a comparison has the unknown %s %.40q; use one of %s", field, name, strings.Join(names, ", "))
}

// eachField calls visit for each field of an object, which must consume its value.
func (t txnText) eachField(visit func(name string) error) error {
	return t.each(func() error {
		token, err := t.decoder.Token()
		if name, isName := token.(string); isName {
			return visit(name)
		}
		return err
	})
}

// each calls visit until an array or an object has ended. null is empty.
func (t txnText) each(visit func() error) error {
	if opening, err := t.decoder.Token(); opening == nil {
		return err
	}
	for t.decoder.More() {
		if err := visit(); err != nil {
			return err
		}
	}
	_, err := t.decoder.Token()
	return err
}

func (t txnText) skip() error { return t.decoder.Decode(new(json.RawMessage)) }

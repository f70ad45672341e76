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

// Like etcd, the JSON decoder ignores unknown fields, because real clients send stray fields. That is dangerous in a
// transaction's guard, which is its list of comparisons. With a misspelled field, the transaction would write under a
// different condition than the client intended, or unconditionally. This file detects such mistakes.
//
// The Txn handler returns the error only after the checks that etcd also makes, because programs match on etcd's
// errors.

// comparisonParts is the number of parts of a comparison that checkComparison counts: target, result and operand.
const comparisonParts = 3

// decode parses a JSON request into m. err is set if the text cannot be parsed. guardErr is set if m is a transaction
// that was parsed, but whose comparisons contain a mistake.
func decode(text []byte, m protobuf.Message) (guardErr, err error) {
	txn, isTxn := m.(*pb.TxnRequest)
	if !isTxn {
		return nil, format.UnmarshalOptions.Unmarshal(text, m)
	}
	if protojson.Unmarshal(text, txn) != nil { // most requests have no unknown field, and are parsed only once
		if err := format.UnmarshalOptions.Unmarshal(text, txn); err != nil {
			return nil, err
		}
		guardErr = txnText{json.NewDecoder(bytes.NewReader(text))}.checkTxn()
	}
	return cmp.Or(guardErr, checkOperands(txn)), nil
}

// checkOperands rejects a comparison that would ignore its operand, because the operand is for a different target.
// Operands that are zero are accepted, because real clients send them.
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

// operandOf returns the target that a comparison's operand belongs to. given is false if the operand is zero or
// missing.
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

// txnText checks the JSON of a transaction for misspelled names, in one pass. The JSON must have been parsed
// successfully before. Each method consumes one JSON value.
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

// checkComparison rejects a comparison that has an unknown field and also lacks its target, result or operand. The
// unknown field may then be a misspelling of the missing part.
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

// checkName rejects an unknown name for an enum value, which the decoder would treat as the default value. Another
// spelling of the default, such as "equal", is accepted, because it has the intended effect.
func (t txnText) checkName(field string, known protoreflect.EnumValueDescriptors) error {
	token, err := t.decoder.Token()
	name, _ := token.(string) // name is "" for a number or null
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

// eachField calls visit for each field of a JSON object. visit must consume the field's value.
func (t txnText) eachField(visit func(name string) error) error {
	return t.each(func() error {
		token, err := t.decoder.Token()
		if name, isName := token.(string); isName {
			return visit(name)
		}
		return err
	})
}

// each calls visit until the next JSON array or object ends. It treats null as empty.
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

package audit

import (
	"bytes"
	"strconv"
	"time"
)

// plainLine is a fast path that encodes the most common record: a successful write of one key, in which no text needs
// escaping or truncation. For any other record, ok is false. Every audited write encodes a line, and encoding/json
// costs several times as much. The output must match the format that recordJSON defines.
func plainLine(now time.Time, r *Record) (_ line, ok bool) {
	if len(r.Targets) != 1 || r.Error != "" || r.Revision == 0 {
		return nil, false
	}
	t := &r.Targets[0]
	if t.Op == "" || len(t.RangeEnd) > 0 || t.User != "" || t.Role != "" || t.Permission != "" || t.Member != 0 {
		return nil, false
	}
	var buffer [512]byte
	b := now.UTC().AppendFormat(append(buffer[:0], `{"time":"`...), timeLayout)
	ok = r.Kind != ""
	b = appendPlain(b, `","kind":"`, r.Kind, &ok)
	b = appendPlain(b, `","user":"`, r.User, &ok)
	b = appendPlain(b, `","remote":"`, r.Remote, &ok)
	b = appendPlain(b, `","operation":"`, r.Operation, &ok)
	b = appendPlain(b, `","targets":[{"op":"`, t.Op, &ok)
	b = appendPlain(b, `","key":"`, t.Key, &ok)
	if !ok {
		return nil, false
	}
	if t.Lease != 0 {
		b = strconv.AppendInt(append(b, `","lease":"`...), t.Lease, 16)
	}
	b = strconv.AppendInt(append(b, `"}],"revision":`...), int64(r.Revision), 10)
	return bytes.Clone(append(b, "}\n"...)), true
}

// appendPlain appends name and text to b, unless text is empty. If text would need escaping or truncation, it appends
// nothing and sets *ok to false.
func appendPlain[T ~string | ~[]byte](b []byte, name string, text T, ok *bool) []byte {
	*ok = *ok && len(text) <= textBytesMax
	for i := 0; *ok && i < len(text); i++ {
		c := text[i]
		*ok = ' ' <= c && c <= '~' && c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
	}
	if !*ok || len(text) == 0 {
		return b
	}
	return append(append(b, name...), text...)
}

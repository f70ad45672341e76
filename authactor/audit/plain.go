package audit

import (
	"bytes"
	"strconv"
	"time"
)

// plainLine encodes the usual record, a successful write of one key in which nothing needs escaping or cutting. Every
// write pays for its line, and reflection costs several times as much. recordJSON defines the format.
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

// appendPlain appends a field unless it is empty. It clears ok instead if JSON would not show the text as it is.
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

package mvcc

// WithoutValue returns a record of the key bucket with an empty value. One that cannot be decoded is returned as it is.
func WithoutValue(record []byte) []byte {
	kv, ok := parseKeyValue(record)
	if !ok {
		return record
	}
	kv.value = nil
	return kv.encode()
}

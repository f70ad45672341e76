package telemetry

import "github.com/prometheus/common/expfmt"

// ScrapeFormats are the formats in which etcd serves /metrics. The library's default adds version 1.0.0 of the text
// format, which Prometheus 3 would choose.
var ScrapeFormats = []expfmt.Format{
	expfmt.NewFormat(expfmt.TypeProtoDelim),
	expfmt.NewFormat(expfmt.TypeProtoText),
	expfmt.NewFormat(expfmt.TypeProtoCompact),
	expfmt.NewFormat(expfmt.TypeTextPlain),
}

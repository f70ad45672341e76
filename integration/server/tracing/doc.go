// Package tracing tests the spans that a member sends to an OTLP collector.
package tracing

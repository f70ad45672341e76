package cli

import (
	"regexp"

	"github.com/spf13/pflag"
)

var leadingZeros = regexp.MustCompile(`^\+?0+(\d)`)

// Decimal makes an integer flag ignore leading zeros, so that 000100 means 100. pflag would parse that as octal.
func Decimal(f *pflag.Flag) { f.Value = decimal{f.Value} }

type decimal struct{ pflag.Value }

func (d decimal) Set(text string) error {
	return d.Value.Set(leadingZeros.ReplaceAllString(text, "$1"))
}

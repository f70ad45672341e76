package configfile

import (
	"fmt"
	"regexp"

	goyaml "go.yaml.in/yaml/v2"
)

var (
	// decimal matches a whole number. Its groups capture the minus sign and the digits without leading zeros, because the
	// flag package would read a number with a leading zero as octal.
	decimal = regexp.MustCompile(`^(?:\+|(-))?0*(\d+)$`)
	// misreadNumber matches numbers that YAML probably reads differently than the writer meant. YAML reads 030 as octal,
	// so as 24. It reads 1.000 as 1, although in many countries that means a thousand.
	misreadNumber = regexp.MustCompile(`^\+?(0+[1-7][0-7]+|[1-9]\d{0,2}\.000)$`)
)

// WholeNumber reports whether text is a whole decimal number, and returns it without a plus sign or leading zeros. Any
// other text is returned unchanged.
func WholeNumber(text string) (number string, isNumber bool) {
	return decimal.ReplaceAllString(text, "$1$2"), decimal.MatchString(text)
}

// Misread returns an error for each top-level key whose number YAML probably reads differently than the writer meant,
// such as 030 or 1.000.
func (f *File) Misread() map[string]error {
	var written map[string]string
	_ = goyaml.Unmarshal(f.Text, &written) // fails for values that are lists or maps, but still fills in the scalars
	misread := map[string]error{}
	for key := range written {
		if decimal.Match(f.Written[key]) && misreadNumber.MatchString(written[key]) {
			misread[key] = fmt.Errorf("%s: YAML reads %s: %s as %s; leave out leading zeros and separators", f.Path, key,
				written[key], f.Written[key])
		}
	}
	return misread
}

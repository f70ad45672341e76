package configfile

import (
	"fmt"
	"regexp"

	goyaml "go.yaml.in/yaml/v2"
)

var (
	// decimal matches a whole number. Its groups leave out leading zeros, which the flag package would take for octal.
	decimal = regexp.MustCompile(`^(?:\+|(-))?0*(\d+)$`)
	// misreadNumber matches 030, which to YAML is 24, and 1.000, which is 1 but in many countries a thousand.
	misreadNumber = regexp.MustCompile(`^\+?(0+[1-7][0-7]+|[1-9]\d{0,2}\.000)$`)
)

// WholeNumber returns a decimal number without a plus sign and leading zeros. Any other text is returned unchanged.
func WholeNumber(text string) (number string, isNumber bool) {
	return decimal.ReplaceAllString(text, "$1$2"), decimal.MatchString(text)
}

// Misread returns an error for each top-level key whose number YAML reads otherwise than it was probably meant.
func (f *File) Misread() map[string]error {
	var written map[string]string
	_ = goyaml.Unmarshal(f.Text, &written) // it fails for lists and maps, and still fills in the scalars
	misread := map[string]error{}
	for key := range written {
		if decimal.Match(f.Written[key]) && misreadNumber.MatchString(written[key]) {
			misread[key] = fmt.Errorf("%s: YAML reads %s: %s as %s; leave out leading zeros and separators", f.Path, key,
				written[key], f.Written[key])
		}
	}
	return misread
}

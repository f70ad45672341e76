// Package console tests troupectl ui. The slow tier speaks HTTP to it, and the compat tier drives Chromium by the
// keyboard. -console.shots=DIR keeps a wide and a narrow screenshot of each view, of which the manual has two.
package console

// Package portability type-checks the code, with the tests of the default tier, for each platform that the manual
// names. It reads only the declarations of dependencies, and so takes seconds where go vet would compile for minutes.
package portability

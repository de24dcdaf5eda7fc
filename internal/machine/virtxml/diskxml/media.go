package diskxml

import (
	"fmt"
	"path"
	"regexp"
)

// digestPrefix matches the name prefix of a copied medium that could not be stored under its original path.
var digestPrefix = regexp.MustCompile(`^ftagent-[0-9a-f]{12}-`)

// NameOfCopy returns the name for a renamed copy of a medium with the digest sum.
func NameOfCopy(file, sum string) string {
	return fmt.Sprintf("ftagent-%.12s-%s", sum, digestPrefix.ReplaceAllString(path.Base(file), ""))
}

// IsCopyOf reports whether file has the name that NameOfCopy gives to a renamed copy of original.
func IsCopyOf(file, original string) bool {
	name := path.Base(file)
	return digestPrefix.MatchString(name) && digestPrefix.ReplaceAllString(name, "") == path.Base(original)
}

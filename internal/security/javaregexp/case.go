package javaregexp

import (
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// ToLower converts text to lower case as Java does for English. strings.ToLower would turn ADMİN into admin, which is
// another user.
func ToLower(text string) string { return cases.Lower(language.Und).String(text) }

// ToUpper converts text to upper case as Java does for English, where ß becomes SS.
func ToUpper(text string) string { return cases.Upper(language.Und).String(text) }

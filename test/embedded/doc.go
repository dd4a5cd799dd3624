// Package embedded tests package chroniktest as an application uses it. Its module path is outside Chronik's, so it
// cannot import internal packages.
package embedded

// Package arch is a test that parses the project's sources and enforces its rules: which folder may import
// which, where external libraries may be used, how long files and functions may be, and the style of log
// messages.
package arch

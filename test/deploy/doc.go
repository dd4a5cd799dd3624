// Package deploy tests the image, the compose files, the packages, the Helm chart and the dashboard with the programs
// that operators use. Run it with "make deploy-test"; README.md lists the prerequisites.
package deploy

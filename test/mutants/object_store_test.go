package mutants

var objectStoreMutants = []mutant{
	{
		Name:  "store-skips-parent-sync",
		Bug:   "the directory store does not sync an object's parent directories",
		Tests: tests{"internal/objectstore": "TestAnUploadSurvivesAPowerLoss"},
		Edits: []edit{{
			File: "internal/objectstore/dir.go",
			Old:  `folder != "." && err == nil`,
			New:  `folder != "." && err == nil && !MUTATED`,
		}},
	},
	{
		Name:  "store-ignores-disabled-metadata",
		Bug:   "the S3 store uses the instance role despite AWS_EC2_METADATA_DISABLED",
		Tests: tests{"internal/objectstore/s3": "TestCredentialSources"},
		Edits: []edit{{
			File: "internal/objectstore/s3/source.go",
			Old:  `env("AWS_EC2_METADATA_DISABLED"), "true")`,
			New:  `env("AWS_EC2_METADATA_DISABLED"), "true") && !MUTATED`,
		}},
	},
	{
		Name:  "store-trusts-gateway-errors",
		Bug:   "the S3 store reports a gateway's 404 as a missing object",
		Tests: tests{"internal/objectstore/s3": "TestAGatewayIsNotMistakenForTheStore"},
		Edits: []edit{{
			File: "internal/objectstore/s3/screen.go",
			Old:  `xml.Unmarshal(content, &document) != nil || document.Code == ""`,
			New:  `(xml.Unmarshal(content, &document) != nil || document.Code == "") && !MUTATED`,
		}},
	},
	{
		Name:  "store-accepts-other-content",
		Bug:   "a rejected retry of an upload succeeds although the object has other content",
		Tests: tests{"internal/objectstore": "TestARetryAcceptsOnlyItsOwnObjectInAWriteOnceBucket"},
		Edits: []edit{{
			File: "internal/objectstore/retry.go",
			Old:  `!bytes.Equal(got[:n], want[:n])`,
			New:  `!bytes.Equal(got[:n], want[:n]) && !MUTATED`,
		}},
	},
	{
		Name:  "default-policy-compacts-tiered-topic",
		Bug:   "a change of log.cleanup.policy compacts tiered topics",
		Tests: tests{"internal/config": "TestADefaultPolicyDoesNotCompactTieredTopics"},
		Edits: []edit{{
			File: "internal/config/topic.go",
			Old:  `t.RemoteStorageEnable && t.Compacted()`,
			New:  `t.RemoteStorageEnable && t.Compacted() && !MUTATED`,
		}},
	},
}

// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/smithy-go/logging"
)

// expiryMargin is how long before their expiry temporary credentials are renewed.
const expiryMargin = 5 * time.Minute

// chainCredentials returns credentials from the AWS SDK's default chain, which includes the roles
// of EKS, ECS and EC2. It loads the SDK's configuration each time, so that changed files take effect
// without a restart.
func chainCredentials(ctx context.Context, region string) (aws.Credentials, error) {
	cfg, err := awsconfig.LoadDefaultConfig(ctx,
		awsconfig.WithRegion(region),
		awsconfig.WithLogger(logging.Nop{}),
		awsconfig.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(stallTimeout)),
		awsconfig.WithEndpointCredentialOptions(func(o *endpointcreds.Options) {
			o.HTTPClient = awshttp.NewBuildableClient().WithTimeout(stallTimeout)
		}),
	)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("auth=aws: load the AWS configuration: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	found, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("auth=aws found no credentials; check the role of this pod or machine: %w", withoutOutput(err))
	}
	if found.CanExpire {
		found.Expires = found.Expires.Add(-min(expiryMargin, time.Until(found.Expires)/2))
	} else {
		found.CanExpire = true
		found.Expires = time.Now().Add(credentialsTTL)
	}
	return found, nil
}

// withoutOutput replaces an error of a profile's credential_process, because the SDK quotes the
// output of that process, which may contain keys.
func withoutOutput(err error) error {
	if _, ok := errors.AsType[*processcreds.ProviderError](err); !ok {
		return err
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("credential_process: %w", exit)
	}
	return errors.New("credential_process did not print valid credentials")
}

/**
 * The settings of a client: its endpoints, access token and TLS files. This package reads them from the builder and the
 * environment, validates them, and reloads the files that change.
 *
 * <p>This package is not part of the API, and may change in any release. It uses only {@code internal.runtime} and the
 * exceptions of the API.
 */
@NullMarked
package io.github.semanode.internal.config;

import org.jspecify.annotations.NullMarked;

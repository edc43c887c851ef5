/**
 * The threads, time and logging of a client: its event loop with the timers and the watchdog, its clock, the interrupts
 * of its holders, and its random numbers. It also has the checks of names and durations that every layer uses.
 *
 * <p>This package is not part of the API, and may change in any release. Of the API, it uses only the exceptions.
 */
@NullMarked
package io.github.semanode.internal.runtime;

import org.jspecify.annotations.NullMarked;

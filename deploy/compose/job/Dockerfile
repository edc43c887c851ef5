# An example image for a job that uses semanode.
ARG SEMA_IMAGE=semanode:latest
ARG BASE=busybox:1.37
FROM $SEMA_IMAGE AS semanode

FROM $BASE
COPY --from=semanode /semanode /usr/local/bin/

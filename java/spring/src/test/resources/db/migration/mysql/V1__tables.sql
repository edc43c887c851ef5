CREATE TABLE sema_fence (
	resource VARBINARY(512) PRIMARY KEY,
	token    BIGINT NOT NULL CHECK (token > 0),
	version  BIGINT NOT NULL DEFAULT 0
);
CREATE TABLE account (id bigint PRIMARY KEY, balance bigint NOT NULL);

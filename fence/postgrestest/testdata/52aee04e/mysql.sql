CREATE TABLE `sema_fence` (
  `resource` varbinary(512) NOT NULL,
  `token` bigint NOT NULL,
  `version` bigint NOT NULL DEFAULT '0',
  PRIMARY KEY (`resource`),
  CONSTRAINT `sema_fence_chk_1` CHECK ((`token` > 0))
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb3;
INSERT INTO sema_fence VALUES (0x4163636F756E742F37, 9, 1),(0x6163636F756E742F37, 5, 1),(0x636166C3A9, 1799000000000001, 1);

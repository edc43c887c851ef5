CREATE TABLE `sema_fence` (
  `resource` varbinary(512) NOT NULL,
  `token` bigint(20) NOT NULL CHECK (`token` > 0),
  `version` bigint(20) NOT NULL DEFAULT 0,
  PRIMARY KEY (`resource`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci;
INSERT INTO sema_fence VALUES (0x4163636F756E742F37, 9, 1),(0x6163636F756E742F37, 5, 1),(0x636166C3A9, 1799000000000001, 1);

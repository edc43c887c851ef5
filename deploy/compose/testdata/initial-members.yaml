# Version 787eaa9 accepts either --peers or --join, but not both.
services:
  n1: {environment: {SEMANODE_JOIN: ""}}
  n2: {environment: {SEMANODE_JOIN: ""}}
  n3: {environment: {SEMANODE_JOIN: ""}}

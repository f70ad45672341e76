package authactor

import "errors"

// Errors of permission checks and of applying auth entries. The gateway translates them to etcd's codes and texts.
var (
	// ErrUserEmpty means that the caller is anonymous, or that a user to add has no name.
	ErrUserEmpty = errors.New("authactor: user name is empty")
	// ErrUserNotFound means that no user has that name.
	ErrUserNotFound = errors.New("authactor: user not found")
	// ErrUserExists means that the name of a user to add is taken.
	ErrUserExists = errors.New("authactor: user already exists")
	// ErrRoleEmpty means that a role to add has no name.
	ErrRoleEmpty = errors.New("authactor: role name is empty")
	// ErrRoleNotFound means that no role has that name.
	ErrRoleNotFound = errors.New("authactor: role not found")
	// ErrRoleExists means that the name of a role to add is taken.
	ErrRoleExists = errors.New("authactor: role already exists")
	// ErrRoleNotGranted means that the user does not hold the role to revoke.
	ErrRoleNotGranted = errors.New("authactor: the user does not hold the role")
	// ErrPermissionNotGiven means that a grant names no permission.
	ErrPermissionNotGiven = errors.New("authactor: permission not given")
	// ErrPermissionNotGranted means that the role has no permission for exactly the range to revoke.
	ErrPermissionNotGranted = errors.New("authactor: the role does not have the permission")
	// ErrPermissionDenied means that the caller's roles do not allow the request.
	ErrPermissionDenied = errors.New("authactor: permission denied")
	// ErrOldRevision means that users or roles have changed since the caller was identified.
	ErrOldRevision = errors.New("authactor: the caller's auth revision is old")
	// ErrNotEnabled refuses a login while authentication is off.
	ErrNotEnabled = errors.New("authactor: authentication is not enabled")
	// ErrAuthFailed refuses a login, without saying whether the name or the password was wrong.
	ErrAuthFailed = errors.New("authactor: wrong user name or password")
	// ErrNoPassword means that the user has no password, or that a password to store is unusable.
	ErrNoPassword = errors.New("authactor: no usable password")
	// ErrRootUserMissing refuses to enable authentication without a user named root.
	ErrRootUserMissing = errors.New("authactor: root user does not exist")
	// ErrRootRoleMissing refuses to enable authentication while the user root lacks the role root.
	ErrRootRoleMissing = errors.New("authactor: root user does not have root role")
	// ErrInvalidManagement refuses a change that would lock root out, an empty key range or an overlong name.
	ErrInvalidManagement = errors.New("authactor: invalid auth management")
)

// Errors of Policy.CheckEffect.
var (
	// ErrPasswordIgnored refuses a password for a user that was added without one.
	ErrPasswordIgnored = errors.New("authactor: the user cannot have a password")
	// ErrWiderPermissionStays refuses a grant that would not replace the role's permission on its range.
	ErrWiderPermissionStays = errors.New("authactor: the role would keep its other permission on this range")
	// ErrRootKeepsAll refuses to take a permission from the role root.
	ErrRootKeepsAll = errors.New("authactor: the role root keeps all permissions")
)
